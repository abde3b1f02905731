// Figures of lines over time: records, in flight, Metadata requests, latency, brokers, the load generator. Each function fills one
// plot box from the page's data, or returns why there is nothing to draw.

const LINE_PX = 200;
const SMALL_PX = 120;

/** Values of each second, at its beginning (`share` 0), middle or end. Of more seconds they stand in the middle; nothing stands beyond the end
 *  of what was told. */
function timesOf(line, share) {
  const shift = line.bucket_ms > 1000 ? line.bucket_ms / 2 : share * line.bucket_ms;
  return line.time_ms.map((time) => Math.max(time, Math.min(time + shift, Time.full.to)));
}

const hasAny = (values) => Array.isArray(values) && values.some(isKnown);

/** Steps hold until the bucket's end, so the last one needs an end of its own. */
function stepped(line) {
  const { time_ms: times, bucket_ms: bucket } = line;
  const last = times[times.length - 1];
  const end = Math.max(last, Math.min(last + bucket, Time.full.to));
  return { times: [...times, end], extend: (values) => [...values, values[values.length - 1]] };
}

/** Sums over groups; unknown as soon as one of them is. */
function sums(lists) {
  return lists[0].map((_, at) => lists.reduce((sum, values) => (isKnown(sum) && isKnown(values[at]) ? sum + values[at] : null), 0));
}

/** What one value of a line stands for, where that is more than a second: long runs have wider buckets. */
const within = (line, what) => (line.bucket_ms > 1000 ? `, ${what} ${line.bucket_ms / 1000} s` : "");

/** Groups that a figure would show if there were room. */
const noteGroups = (plot, data) => noteLeftOut(plot, data.timeline.groups_left_out, "groups");

/** Groups of which a figure has nothing to show. */
function noteWithout(plot, groups, why) {
  if (groups.length === 0) return;
  const names = groups.flatMap((group, at) => [at > 0 ? ", " : "", element("code", {}, group.name)]);
  plot.append(element("p", { class: "note" }, "No data for ", ...names, `: ${why}.`));
}

const hasLoad = (data) => data.timeline.groups.length > 0 && data.timeline.time_ms.length > 0;

/** The formats of `time_chart::Unit`. */
const UNITS = { count: number, offset: number, bytes, percent, milliseconds };

/** A figure that carries its own lines. Each value holds until the line's next one. */
function ownLines(plot) {
  const figure = plot.closest("figure");
  const { unit, lines } = JSON.parse(figure.dataset.lines);
  const times = [...new Set(lines.flatMap(({ points }) => points.map(([time]) => time)))].sort((a, b) => a - b);
  const held = (points) => {
    const [values, end] = [new Map(points), points[points.length - 1][0]];
    let last = null;
    return times.map((time) => (last = values.get(time) ?? (time < end || unit === "offset" ? last : null)));
  };
  const around = (u, low, high) => (isKnown(low) ? [low, Math.max(high + 0.08 * (high - low), low + 1)] : [0, 1]);
  new TimeChart(plot, {
    label: figure.querySelector("figcaption").textContent,
    unit: "",
    height: LINE_PX,
    times,
    y: { format: UNITS[unit], scale: unit === "offset" ? { range: around } : {} },
    series: lines.map(({ name, points }, at) => ({ name, values: held(points), color: seriesColor(at), dash: DASHES[at], isStepped: true })),
  });
  return null;
}

function records(plot, data) {
  const { groups } = data.timeline;
  if (!hasLoad(data)) return "No records were sent.";
  const { times, extend } = stepped(data.timeline);
  perGroup(plot, groups, true, (box, chosen) => {
    const of = (name) => extend(sums(chosen.map((group) => group[name])));
    const rare = (name, rest) => {
      const values = of(name);
      return { values, drawn: withoutRests(values), isStepped: true, ...rest };
    };
    new TimeChart(box, {
      label: "Records per second",
      unit: `records per second${within(data.timeline, "averaged over")}`,
      height: LINE_PX + 20,
      times,
      y: { format: number },
      series: [
        { name: "scheduled", values: of("due"), color: "ink-soft", dash: [2, 3], isStepped: true },
        { name: "acknowledged", values: of("ok"), color: "ok", isFilled: true, isStepped: true },
        rare("indeterminate", { name: "indeterminate", color: "doubt", dash: [6, 3], width: 2.25 }),
        rare("failed", { name: "failed", color: "bad", width: 2.5, hasPoints: true }),
      ],
    });
  });
  noteGroups(plot, data);
  noteLeftOut(plot, data.bands_left_out, "faults with shorter outages");
  return null;
}

function inFlight(plot, data) {
  const { groups } = data.timeline;
  if (!hasLoad(data)) return "No records were sent.";
  const times = timesOf(data.timeline, 1);
  perGroup(plot, groups, true, (box, chosen) => {
    const of = (name) => sums(chosen.map((group) => group[name]));
    new TimeChart(box, {
      label: "Records in flight",
      unit: `records in flight at the end of each second${within(data.timeline, "maximum per")}`,
      height: LINE_PX,
      times,
      y: { format: number },
      series: [{ name: "in flight", values: of("in_flight"), color: seriesColor(0), isFilled: true }],
    });
    const stalled = of("stalled_pairs");
    if (!hasAny(stalled)) return;
    new TimeChart(box, {
      label: "Stalled pairs",
      unit: `stalled producer-partition pairs${within(data.timeline, "maximum per")}`,
      height: SMALL_PX,
      isPlain: true,
      times,
      y: { format: number },
      series: [{ name: "stalled pairs", values: stalled, color: "bad", dash: DASHES[1], isFilled: true }],
    });
  });
  noteGroups(plot, data);
  return null;
}

/** Reasons in the order in which they stack: what a healthy client does is at the bottom. */
const REASONS = [
  "age",
  "start",
  "new_topic",
  "disconnect",
  "produce_error",
  "metadata_error",
  "no_leader",
  "rebootstrap",
  "producer_id",
  "connected",
  "leader_query",
  "unknown",
];

function metadataRequests(plot, data) {
  const { groups, requesters } = data.timeline;
  if (data.timeline.time_ms.length === 0 || groups.length + requesters.length === 0)
    return "No Metadata requests were recorded.";
  const counting = groups.filter((group) => group.requests !== null && group.requests !== undefined);
  const { times, extend } = stepped(data.timeline);
  const unit = `requests per second from producers${within(data.timeline, "averaged over")}`;
  if (counting.length > 0) perGroup(plot, counting, true, (box, chosen) => stackedReasons(box, chosen, times, extend, unit));
  const silent = groups.filter((group) => !counting.includes(group));
  noteWithout(plot, silent, "the client does not report Metadata requests");
  noteGroups(plot, data);
  if (requesters.length > 0) {
    new TimeChart(plot, {
      label: "Metadata requests per second from requesters",
      unit: `requests per second from requesters${within(data.timeline, "averaged over")}`,
      height: SMALL_PX + 20,
      isPlain: counting.length > 0,
      times,
      y: { format: number },
      series: requesters.flatMap((requester, at) => [
        { name: requester.name, values: extend(requester.sent), color: seriesColor(at), dash: DASHES[at % DASHES.length], isStepped: true },
        {
          name: `${requester.name}, failed`,
          values: extend(requester.failed),
          drawn: extend(withoutRests(requester.failed)),
          color: "bad",
          isStepped: true,
          hasPoints: true,
          isShown: requester.failed.some((count) => count > 0),
        },
      ]),
    });
  }
  noteLeftOut(plot, data.timeline.requesters_left_out, "requester groups");
  return null;
}

/** Areas on top of each other, the highest sum drawn first so that each covers the rest of what is above it. */
function stackedReasons(box, groups, times, extend, unit) {
  const named = [...new Set(groups.flatMap((group) => Object.keys(group.requests)))];
  const rank = (name) => (REASONS.includes(name) ? REASONS.indexOf(name) : REASONS.length);
  named.sort((a, b) => rank(a) - rank(b));
  const zeros = times.slice(1).map(() => 0);
  const stack = [];
  let below = extend(zeros);
  for (const name of named) {
    // A group that never had this reason had none of it, in those seconds in which it told its reasons.
    const none = (group) => {
      const told = Object.values(group.requests)[0] ?? zeros;
      return told.map((count) => (isKnown(count) ? 0 : null));
    };
    const values = extend(sums(groups.map((group) => group.requests[name] ?? none(group))));
    below = below.map((sum, at) => (isKnown(sum) && isKnown(values[at]) ? sum + values[at] : null));
    const index = rank(name);
    stack.unshift({
      name: name.replaceAll("_", " "),
      values,
      drawn: withoutRests(below),
      color: seriesColor(index),
      hatch: index % 6,
      isFilled: true,
      isStepped: true,
      width: 1,
    });
  }
  if (stack.length === 0) {
    box.append(empty("No Metadata requests were sent."));
    return;
  }
  new TimeChart(box, {
    label: "Metadata requests per second by reason",
    unit,
    height: LINE_PX,
    times,
    y: { format: number },
    series: stack,
    isStacked: true,
  });
}

function latency(plot, data) {
  const times = timesOf(data.timeline, 0.5);
  const groups = data.timeline.groups.filter((group) => hasAny(group.response_max_us) || hasAny(group.service_max_us));
  if (groups.length === 0) return "No records were acknowledged.";
  perGroup(plot, groups, false, (box, [group]) => {
    const line = (name, field, colorName, rest) => ({ name, values: group[field], color: colorName, ...rest });
    new TimeChart(box, {
      label: `Latency of ${group.name} over time`,
      unit: `time to acknowledgement from the scheduled send (response) or from send() (service)${within(data.timeline, "in intervals of")}`,
      height: LINE_PX + 20,
      times,
      y: { format: microseconds, tick: roundMicroseconds, isLog: true },
      series: [
        line("response max", "response_max_us", seriesColor(1), { dash: DASHES[2] }),
        line("response p99", "response_p99_us", seriesColor(0), { dash: DASHES[1] }),
        line("response p50", "response_p50_us", seriesColor(0), { width: 2.25 }),
        line("service max", "service_max_us", seriesColor(3), { dash: DASHES[2], isShown: false }),
        line("service p99", "service_p99_us", seriesColor(2), { dash: DASHES[1], isShown: false }),
        line("service p50", "service_p50_us", seriesColor(2), { width: 2.25, isShown: false }),
      ],
    });
  });
  const silent = data.timeline.groups.filter((group) => !groups.includes(group));
  noteWithout(plot, silent, "no records were acknowledged");
  noteGroups(plot, data);
  return null;
}

function brokers(plot, data) {
  const { nodes } = data.brokers ?? { nodes: [] };
  if (nodes.length === 0) return "No broker metrics were collected.";
  const lines = (field) =>
    nodes.map((node, at) => ({ name: nodeName(node.node), values: node[field], color: seriesColor(at), dash: DASHES[at % DASHES.length] }));
  const chart = (field, share, unit, format, height) => {
    if (!nodes.some((node) => hasAny(node[field]))) return;
    new TimeChart(plot, {
      label: `${unit} by broker and controller`,
      unit,
      height,
      isPlain: true,
      times: timesOf(data.brokers, share),
      y: { format },
      series: lines(field),
    });
  };
  nodeStates(plot, data.brokers);
  const mean = within(data.brokers, "averaged over");
  const most = within(data.brokers, "maximum per");
  chart("cpu_percent", 0.5, `CPU (% of one core)${mean}`, number, LINE_PX - 20);
  chart("memory_bytes", 1, `resident memory${most}`, bytes, SMALL_PX + 20);
  const last = within(data.brokers, "sampled every");
  chart("leaders", 1, `leader count reported by each broker${last}`, number, SMALL_PX);
  chart("under_replicated", 1, `under-replicated partitions reported by each leader${most}`, number, SMALL_PX);
  noteLeftOut(plot, data.brokers.left_out, "brokers and controllers");
  return null;
}

function generator(plot, data) {
  const { generator: own } = data.timeline;
  if (!own || ![own.lateness_max_us, own.cpu_percent, own.rss_bytes].some(hasAny)) return "No load generator metrics were collected.";
  const times = timesOf(data.timeline, 0.5);
  const chart = (label, height, y, series, isPlain) => {
    const known = series.filter((one) => hasAny(one.values));
    if (known.length > 0) new TimeChart(plot, { label, unit: label, height, isPlain, times, y, series: known });
  };
  chart(
    `delay from the scheduled time to send()${within(data.timeline, "in intervals of")}`,
    LINE_PX,
    { format: microseconds, tick: roundMicroseconds, isLog: true },
    [
      { name: "max", values: own.lateness_max_us, color: seriesColor(1), dash: DASHES[2] },
      { name: "p99", values: own.lateness_p99_us, color: seriesColor(0), dash: DASHES[1] },
      { name: "p50", values: own.lateness_p50_us, color: seriesColor(0), width: 2.25 },
    ],
    false,
  );
  chart(
    `CPU (% of one core)${within(data.timeline, "averaged over")}`,
    SMALL_PX,
    { format: number },
    [{ name: "CPU", values: own.cpu_percent, color: seriesColor(0), isFilled: true }],
    true,
  );
  chart(
    `resident memory of chaos${within(data.timeline, "maximum per")}`,
    SMALL_PX,
    { format: bytes },
    [{ name: "memory", values: own.rss_bytes, color: seriesColor(2), dash: DASHES[1] }],
    true,
  );
  return null;
}
