// Bars in the rows of tables: how a change went through the layers after a step, and how long each stage to the first ack took. They are
// tables, so that whoever cannot see the bars reads the same.

const LAYERS = ["detected", "committed", "fetched", "broker_cache", "servable", "client_cache", "route", "delivery"];
const layerName = (layer) => layer.replaceAll("_", " ");
const layerTitle = (layer) => (LAYERS.includes(layer) ? `${LAYERS.indexOf(layer)} ${layerName(layer)}` : layerName(layer));

/** A row's picture: shapes by share of the width, `[from, to, class]`, and `[at, class]` for a mark. */
function bar(shapes, words) {
  const at = (share) => `${(100 * Math.min(Math.max(share, 0), 1)).toFixed(3)}%`;
  const picture = svg("svg", { class: "bar", width: "100%", height: 18, role: "img", "aria-label": words }, svg("title", {}, words));
  for (const [from, to, name] of shapes) {
    if (name === undefined) picture.append(svg("line", { class: to, x1: at(from), x2: at(from), y1: 1, y2: 17 }));
    else if (to > from) picture.append(svg("rect", { class: name, x: at(from), width: at(to - from), y: 4, height: 10 }));
  }
  return picture;
}

/** Round steps of a scale of `length` ms, at most `most` of them. */
function roundSteps(length, most) {
  const rough = length / most;
  const power = 10 ** Math.floor(Math.log10(rough));
  const step = [1, 2, 5, 10].map((factor) => factor * power).find((candidate) => candidate >= rough);
  return Array.from({ length: Math.floor(length / step) + 1 }, (_, at) => at * step);
}

/** The scale above the bars: `length` ms wide, its zero `before` ms from the left. */
function scaleBar(length, before = 0) {
  const picture = svg("svg", { class: "bar scale", width: "100%", height: 18, "aria-hidden": "true" });
  for (const tick of roundSteps(length - before, 5)) {
    const share = (tick + before) / length;
    if (share > 0.94) continue;
    const x = `${(100 * share).toFixed(3)}%`;
    picture.append(svg("line", { class: "tick", x1: x, x2: x, y1: 12, y2: 18 }), svg("text", { x, dx: 3, y: 11 }, roundMilliseconds(tick)));
  }
  return picture;
}

function layers(plot, data) {
  const steps = (data.layers ?? []).filter((step) => step.stages.length > 0);
  if (steps.length === 0) return "No step was followed by a change in the KRaft metadata log.";
  const box = element("div");
  const longest = steps.reduce((best, step, at) => (heldMs(step) > heldMs(steps[best]) ? at : best), 0);
  const show = (at) => box.replaceChildren(...waterfall(steps[at]));
  plot.append(...choiceOfSteps(steps, longest, show));
  plot.append(box);
  const without = data.layers.length - steps.length;
  if (without > 0)
    plot.append(
      element("p", { class: "note" }, `No metadata change was observed for ${number(without)} of the steps below.`),
    );
  noteLeftOut(plot, data.layers_left_out, "steps with shorter delays");
  show(longest);
  return null;
}

/** A table whose last column is drawn. */
function waterfallTable(caption, head, rows) {
  const parts = [element("caption", { class: "for-readers" }, caption), element("thead", {}, head), element("tbody", {}, ...rows)];
  return element(
    "div",
    { class: "scroll", tabindex: 0, role: "region", "aria-label": caption },
    element("table", { class: "figures waterfall" }, ...parts),
  );
}

const heldMs = (step) => step.segments.reduce((sum, segment) => sum + segment.for_ms, 0);

/** The chart of one step, with a row per stage. */
function waterfall(step) {
  const ends = [
    step.last_ack_ms,
    ...step.stages.map((stage) => stage.time_ms),
    ...step.segments.map((segment) => segment.since_ms + segment.for_ms),
  ].filter(isKnown);
  const starts = step.segments.map((segment) => segment.since_ms);
  const from = Math.min(step.began_ms, ...starts);
  const length = Math.max(...ends, from + 1) - from;
  const share = (time) => (time - from) / (length * 1.02);
  const head = element(
    "tr",
    {},
    ...["layer", "seen by", "event", "after", "uncertainty"].map((name) =>
      element("th", { scope: "col", class: name === "after" || name === "uncertainty" ? "number" : "text" }, name),
    ),
    element(
      "th",
      { scope: "col", class: "picture" },
      element("span", { class: "for-readers" }, "time since the step"),
      scaleBar(length * 1.02, step.began_ms - from),
    ),
  );
  const rows = step.stages.map((stage, at) =>
    stageRow(
      stage,
      step,
      share,
      heldBy(step, at).map((segment) => [
        share(segment.since_ms),
        share(segment.since_ms + segment.for_ms),
        `segment layer-${segment.layer}`,
      ]),
    ),
  );
  const notes = element("div");
  noteLeftOut(notes, step.stages_left_out, "stages");
  noteLeftOut(notes, step.segments_left_out, "intervals of the longest wait");
  return [
    element(
      "p",
      { class: "unit" },
      ...sentence(
        `${step.label} at ${moment(step.began_ms)}: ${[step.partition, step.change].filter(Boolean).join(", ")}`,
      ),
    ),
    step.held ? element("p", { class: "held" }, ...sentence(step.held)) : null,
    waterfallTable(`Layers after ${step.label}`, head, rows),
    waterfallKey(),
    notes,
  ].filter(Boolean);
}

/** The stretches of the longest wait that stand in this stage's row: the last of their layer, node and group. */
function heldBy(step, at) {
  const isOf = (stage, segment) =>
    stage.layer === segment.layer && (stage.node ?? null) === (segment.node ?? null) && (stage.group ?? null) === (segment.group ?? null);
  return step.segments.filter((segment) => step.stages.findLastIndex((stage) => isOf(stage, segment)) === at);
}

function stageRow(stage, step, share, held) {
  const after = isKnown(stage.time_ms) ? stage.time_ms - step.began_ms : null;
  const within = isKnown(stage.time_ms) && isKnown(stage.not_before_ms) ? stage.time_ms - stage.not_before_ms : null;
  const who = [stage.group, isKnown(stage.node) ? nodeName(stage.node) : null].filter(Boolean).join(" to ");
  const what = [stage.what, stage.is_down ? "was down" : null, stage.never > 0 ? `${number(stage.never)} did not complete` : null]
    .filter(Boolean)
    .join(", ");
  // Nobody looked: that is no sign that it did not happen.
  const isUnasked = stage.what === "not asked" && after === null;
  const shapes = isKnown(stage.time_ms)
    ? [
        ...(stage.never > 0 ? [[share(stage.time_ms), 1, "never-seen"]] : []),
        [share(step.began_ms), share(stage.not_before_ms ?? stage.time_ms), "waiting"],
        [share(stage.not_before_ms ?? stage.time_ms), share(stage.time_ms), `unsure layer-${stage.layer}`],
        ...held,
        [share(stage.time_ms), `seen layer-${stage.layer}`],
      ]
    : [...(isUnasked ? [] : [[share(step.began_ms), 1, "never-seen"]]), ...held];
  const words = isKnown(after)
    ? `observed ${milliseconds(after)} after the step${within > 0 ? `, with an uncertainty of ${milliseconds(within)}` : ""}`
    : isUnasked
      ? "not probed"
      : "not observed";
  return element(
    "tr",
    { class: stage.is_down ? "down" : null },
    element("th", { scope: "row", class: "text" }, layerTitle(stage.layer)),
    element("td", { class: "text" }, who),
    element("td", { class: "text" }, what),
    element("td", { class: "number" }, isKnown(after) ? milliseconds(after) : isUnasked ? UNKNOWN : "not observed"),
    element("td", { class: "number within" }, within > 0 ? milliseconds(within) : ""),
    element("td", { class: "picture" }, bar([[share(step.began_ms), "fault"], ...shapes], words)),
  );
}

function waterfallKey() {
  const entry = (name, text) =>
    element(
      "li",
      {},
      svg("svg", { width: 22, height: 12, "aria-hidden": "true" }, svg("rect", { class: name, width: 22, height: 10, y: 1 })),
      text,
    );
  const mark = (name, text) =>
    element(
      "li",
      {},
      svg("svg", { width: 6, height: 14, "aria-hidden": "true" }, svg("line", { class: name, x1: 3, x2: 3, y1: 0, y2: 14 })),
      text,
    );
  return element(
    "ul",
    { class: "key" },
    mark("fault", "step requested"),
    entry("waiting", "previous state"),
    entry("unsure", "changed between two polls"),
    mark("seen", "change observed"),
    entry("segment", "part of the longest wait"),
    entry("never-seen", "not observed"),
  );
}

// --- First ack. ---

function firstAck(plot, data) {
  const groups = (data.first_ack ?? []).filter((group) => group.stages.some((stage) => stage.ms));
  if (groups.length === 0) return "No producer reported startup timings.";
  const longest = Math.max(1, ...groups.flatMap((group) => group.stages.map((stage) => stage.ms?.max ?? 0))) * 1.04;
  const head = element(
    "tr",
    {},
    ...["group", "stage"].map((name) => element("th", { scope: "col", class: "text" }, name)),
    ...["min", "median", "p99", "max"].map((name) => element("th", { scope: "col", class: "number" }, name)),
    element("th", { scope: "col", class: "picture" }, element("span", { class: "for-readers" }, "distribution"), scaleBar(longest)),
  );
  const rows = groups.flatMap((group) =>
    group.stages.map(({ stage, ms }, at) => {
      const figures = ["min", "median", "p99", "max"].map((name) =>
        element("td", { class: "number" }, ms ? milliseconds(ms[name]) : "none"),
      );
      const shapes = ms
        ? [
            [ms.min / longest, ms.max / longest, "whisker"],
            [ms.min / longest, ms.p99 / longest, "unsure layer-servable"],
            [ms.median / longest, "median"],
          ]
        : [];
      const words = ms
        ? `${milliseconds(ms.min)} to ${milliseconds(ms.max)}, median ${milliseconds(ms.median)}, sample size ${number(ms.count)}`
        : "none";
      return element(
        "tr",
        { class: at > 0 ? "sub" : null },
        element("th", { scope: "row", class: "text" }, at === 0 ? group.group : element("span", { class: "for-readers" }, group.group)),
        element("td", { class: "text" }, layerName(stage)),
        ...figures,
        element("td", { class: "picture" }, bar(shapes, `${layerName(stage)}: ${words}`)),
      );
    }),
  );
  plot.append(waterfallTable("Producer startup by stage", head, rows));
  noteLeftOut(plot, data.first_ack_left_out, "groups");
  const silent = data.timeline.groups.filter((group) => !groups.some((one) => one.group === group.name));
  noteWithout(plot, silent, "the producers reported no startup timings");
  return null;
}
