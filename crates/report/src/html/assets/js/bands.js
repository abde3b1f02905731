// The background of time charts: a shaded band while each fault is in force, and the names of faults and phases above the plot.

const LABEL_PX = 17;
const LABEL_CHARACTERS = 40;

/** The left and right edges of [from, to] on the canvas, or null if it is out of view. */
function span(u, from, to) {
  const { left, width } = u.bbox;
  const start = Math.max(u.valToPos(from / 1000, "x", true), left);
  const end = Math.min(u.valToPos(to / 1000, "x", true), left + width);
  return end > start ? [start, end] : null;
}

/** The bands in view with their edges on the canvas. A change without a duration still has a position. */
const visibleBands = (u) =>
  Time.bands
    .map((band) => ({ ...band, edges: span(u, band.from_ms, Math.max(band.to_ms, band.from_ms + 1)) }))
    .filter((band) => band.edges !== null);

function drawBands(u) {
  const { ctx } = u;
  const shade = (colorName, [start, end]) => {
    ctx.fillStyle = color(colorName);
    ctx.fillRect(start, u.bbox.top, end - start, u.bbox.height);
  };
  ctx.save();
  for (const phase of Time.phases) {
    const edges = span(u, phase.from_ms, phase.to_ms);
    if (edges !== null && phase.name !== "steady" && phase.name !== "steps") shade("phase", edges);
  }
  for (const band of visibleBands(u)) {
    const start = Math.round(band.edges[0]);
    shade("step-soft", band.edges);
    if (band.from_ms >= Time.view.from) shade("step", [start, start + uPlot.pxRatio]);
  }
  ctx.restore();
}

/** Fills two rows above the plot without overlaps. Bands come first, most severe first; zooming in makes room for the rest. */
function drawLabels(u) {
  const { ctx } = u;
  const scale = uPlot.pxRatio;
  const [padding, rowHeight] = [4 * scale, LABEL_PX * scale];
  const taken = [[], []];
  const widthOf = (text) => ctx.measureText(text).width + 2 * padding;
  /** Writes the text in the first of `rows` that has room, and returns the top of that row, or null. */
  const write = (text, x, rows) => {
    const start = Math.min(x, ctx.canvas.width - widthOf(text));
    const end = start + widthOf(text);
    const row = rows.find((at) => taken[at].every(([from, to]) => end <= from || start >= to));
    if (row === undefined) return null;
    taken[row].push([start, end]);
    const top = u.bbox.top - (row + 1) * rowHeight;
    ctx.fillText(text, start + padding, top + rowHeight / 2);
    return top;
  };
  ctx.save();
  ctx.textBaseline = "middle";
  ctx.textAlign = "left";
  ctx.font = `600 ${font(11 * scale)}`;
  ctx.fillStyle = color("step-ink");
  for (const { label, edges } of visibleBands(u)) {
    const [text, x] = [shorten(label, LABEL_CHARACTERS), Math.round(edges[0])];
    const top = write(text, x, [0, 1]);
    // A label that was moved left to fit would be crossed by its own tick.
    if (top !== null && x + widthOf(text) <= ctx.canvas.width) ctx.fillRect(x, top + 2 * scale, scale, rowHeight - 2 * scale);
  }
  ctx.font = font(10.5 * scale);
  ctx.fillStyle = color("ink-soft");
  for (const phase of Time.phases) {
    const edges = span(u, phase.from_ms, phase.to_ms);
    if (edges !== null && phase.name !== "steps" && widthOf(phase.name) <= edges[1] - edges[0]) write(phase.name, edges[0], [0, 1]);
  }
  ctx.restore();
}
