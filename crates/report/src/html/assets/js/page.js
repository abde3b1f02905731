// Behaviour shared by all pages: draws the charts, follows the colour scheme, and expands folded sections for links and for printing.
// Each page's own script lists its charts.

/** What one paper page is wide, in CSS pixels. */
const PAPER_PX = 680;

/** Draws one chart. A failure is shown in its place and does not affect the others. */
function fillFigure(figure, fillers, data) {
  figure.dataset.drawn = "";
  const plot = figure.querySelector(".plot");
  plot.replaceChildren();
  try {
    const why = fillers[figure.dataset.chart](plot, data);
    if (why !== null) plot.append(empty(why));
  } catch (error) {
    console.error(`figure ${figure.dataset.chart}`, error);
    plot.replaceChildren(empty(`This chart could not be drawn (${error.message}). The tables are not affected.`));
  }
}

/** The data that the page carries. */
function dataOfPage() {
  return JSON.parse(document.getElementById("chaos-data").textContent);
}

/** `fillers`: by a figure's name, what fills its box, or returns why it stays empty; null where it does not. */
function beginPage(fillers, data) {
  document.documentElement.classList.add("js");
  // Draw before the load event: screenshot and PDF tools do not scroll, and may not wait for another frame.
  document.querySelectorAll("figure[data-chart]").forEach((figure) => fillFigure(figure, fillers, data));
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", recolor);
  document.addEventListener("click", (event) => expand(event.target.closest('a[href^="#"]')?.hash));
  expand(location.hash);
  onPaper();
}

/** Opens the folded section that a URL fragment points to or into. */
function expand(hash) {
  if (hash) document.getElementById(hash.slice(1))?.closest("details")?.toggleAttribute("open", true);
}

/** What is folded away in the page's own text; a figure's table is made only when somebody opens it. */
const folded = () => [...document.querySelectorAll("main details:not([open])")].filter((details) => details.closest(".plot") === null);

/** Print shows every figure, on white, as wide as a page, and all that is folded away. */
function onPaper() {
  const root = document.documentElement;
  let opened = [];
  const openAll = (isOpen) => opened.forEach((details) => details.toggleAttribute("open", isOpen));
  addEventListener("beforeprint", () => {
    root.classList.add("printing");
    opened = folded();
    openAll(true);
    resizes.forEach((resize) => resize(PAPER_PX));
    recolor();
  });
  addEventListener("afterprint", () => {
    root.classList.remove("printing");
    openAll(false);
    resizes.forEach((resize) => resize());
    recolor();
  });
}
