// Draws each [data-chart] element with uPlot. Its data is the JSON in the [data-live] element named
// by data-source, which hearth.js keeps current. A null is a value that is not known, and leaves a gap.
// The enclosing [data-drawn] element is hidden while there is no data.
"use strict";

(function () {
  const font = "12px system-ui, sans-serif";
  const color = (name) => getComputedStyle(document.documentElement).getPropertyValue("--" + name).trim();
  const round = (n) => n.toLocaleString("en", { maximumFractionDigits: n < 1 ? 2 : 1 });
  const known = (values = []) => values.filter((n) => n !== null);

  // Times are in UTC, like those in the text of the page.
  const clock = (seconds, precise) => new Date(seconds * 1000).toISOString().slice(11, precise ? 19 : 16);
  const date = (seconds) => new Date(seconds * 1000).toLocaleDateString("en", { timeZone: "UTC", month: "short", day: "numeric" });
  const moment = (seconds) => `${date(seconds)}, ${clock(seconds, true)} UTC`;

  function axis(more) {
    return { font, stroke: color("dim"), ticks: { show: false }, grid: { stroke: color("line"), width: 1 }, ...more };
  }

  function timeAxis() {
    const day = 86400, steps = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14400, 21600, 43200, day, 7 * day, 30 * day];
    // The first tick names the zone, and the first of each day has the date.
    function label(t, before, step) {
      const zone = before ? "" : " UTC";
      if (step >= day) return date(t) + zone;
      return clock(t, step < 60) + (before && date(before) === date(t) ? "" : "\n" + date(t) + zone);
    }
    return axis({ size: 44, space: 75, incrs: steps, values: (u, ticks, i, space, step) => ticks.map((t, n) => label(t, ticks[n - 1], step)) });
  }

  // A unit formats an amount for text, and picks the unit of an axis that reaches top.
  const cores = { text: (n) => `${round(n)} ${round(n) === "1" ? "core" : "cores"}`, axis: () => [1, ""] };
  const bytes = {
    axis: (mib) => (mib >= 1 << 21 ? [1 << 20, " TiB"] : mib >= 1 << 11 ? [1 << 10, " GiB"] : [1, " MiB"]),
    text(mib) {
      const [size, name] = bytes.axis(2 * mib);
      return round(size === 1 ? Math.round(mib) : mib / size) + name;
    },
  };

  // summarize describes a whole chart. The mean is over the time that was measured.
  function summarize(seconds, { used, peak, allocated }, unit) {
    let sum = 0, time = 0;
    used.forEach((n, i) => {
      if (n === null) return;
      sum += n * (seconds[i + 1] - seconds[i]);
      time += seconds[i + 1] - seconds[i];
    });
    const use = time ? `Used ${unit.text(sum / time)} on average, ${unit.text(Math.max(...known(peak)))} at the peak.` : "Use was not measured.";
    return known(allocated).length ? `${use} Allocated up to ${unit.text(Math.max(...known(allocated)))}.` : use;
  }

  // describe describes period i.
  function describe({ used, peak, allocated, offered }, i, unit) {
    const parts = [used[i] === null ? "use not measured" : `used ${unit.text(used[i])}`];
    if (peak[i] > used[i]) parts.push(`peak ${unit.text(peak[i])}`);
    if (allocated?.[i] != null) parts.push(`allocated ${unit.text(allocated[i])}`);
    if (offered?.[i] != null) parts.push(`capacity ${unit.text(offered[i])}`);
    return parts.join(", ");
  }

  // Each chart function returns a summary, uPlot's options and data, and hover, which describes the
  // point under the cursor. Without options, only the summary is shown.
  //
  // use draws one resource. Each layer is a column with its uPlot series; the last one is on top.
  function use(seconds, columns, unit, layers = plainLayers(columns)) {
    layers = [...layers, { values: columns.offered, stroke: color("dim"), dash: [4, 4] }].filter((l) => l.values);
    const summary = summarize(seconds, columns, unit), all = layers.flatMap((l) => known(l.values));
    if (!all.length) return { summary };
    const top = Math.max(1, ...all), [size, name] = unit.axis(top);
    // A period has a point at each end, so it keeps its full width next to a gap.
    const edges = seconds.slice(1).flatMap((end, i) => [seconds[i], end]);
    const steps = (values) => values.flatMap((n) => (n === null ? [null, null] : [n / size, n / size]));
    const period = (u) => seconds.slice(0, -1).findLastIndex((start) => start <= u.posToVal(u.cursor.left, "x"));
    return {
      summary, size, period,
      data: [edges, ...layers.map((l) => steps(l.values))],
      hover: (u) => (period(u) < 0 ? "" : `${moment(seconds[period(u)])}: ${describe(columns, period(u), unit)}`),
      options: {
        height: 164,
        scales: { y: { range: [0, (top / size) * 1.05] } },
        axes: [timeAxis(), axis({ size: 72, space: 24, values: (u, ticks) => ticks.map((n) => round(n) + name) })],
        series: [{}, ...layers.map(({ values, ...series }) => ({ ...series, points: { show: false } }))],
      },
    };
  }

  function plainLayers({ allocated, peak, used }) {
    return [
      { values: allocated, stroke: color("busy"), fill: color("busy") + "1f", width: 2 },
      { values: peak, stroke: color("used"), fill: color("used") + "24", dash: [1, 2] },
      { values: used, stroke: color("used"), fill: color("used") + "4d", width: 2 },
    ];
  }

  // Each band is filled from its running total down to zero, so the lower ones are drawn last.
  function stacked(seconds, columns, unit, bands) {
    let sum = columns.allocated.map((n) => (n === null ? null : 0));
    const totals = bands.map((b) => (sum = sum.map((n, i) => (n === null ? null : n + b.values[i]))));
    const chart = use(seconds, columns, unit, [
      ...totals.map((values, i) => ({ values, width: 0, fill: color("band" + i) })).toReversed(),
      { values: columns.peak, stroke: color("ink"), dash: [1, 2] },
      { values: columns.used, stroke: color("ink"), width: 2 },
    ]);
    if (!chart.options) return chart;
    return {
      ...chart,
      hover(u) {
        const at = chart.period(u), y = u.posToVal(u.cursor.top, "y") * chart.size;
        const band = bands.find((b, i) => y < totals[i][at]);
        return chart.hover(u) + (band ? `. ${band.name} is allocated ${unit.text(band.values[at])}` : "");
      },
      options: { ...chart.options, height: 234 },
    };
  }

  // marked adds a strip at the top of a job's chart, with its failures, its preemptions and the periods in
  // which it borrowed. The strip is inside the plot, because only there does uPlot track the cursor.
  function marked(chart, seconds, marks = [], borrowed = []) {
    if (!chart.options) return chart;
    const times = [seconds[0], seconds.at(-1), ...marks.map((m) => m.at)];
    const symbols = {
      failure: { tone: "bad", corners: [[0, 0], [5, 5], [0, 10], [-5, 5]] },
      preemption: { tone: "warn", corners: [[-5, 11], [5, 11], [0, 20]] },
    };
    const strip = marks.length ? 26 : 0, highest = chart.options.scales.y.range[1]; // strip is in pixels
    const plotHeight = chart.options.height - 52;

    function drawMarks(u) {
      const x = (t) => u.valToPos(t, "x", true), { top } = u.bbox, px = uPlot.pxRatio;
      u.ctx.fillStyle = color("band5");
      borrowed.forEach((mib, i) => {
        if (mib > 0) u.ctx.fillRect(Math.floor(x(seconds[i])), top + (strip - 3) * px, Math.max(2 * px, Math.ceil(x(seconds[i + 1]) - x(seconds[i])) + 1), 5 * px);
      });
      for (const mark of marks) {
        const { tone, corners } = symbols[mark.kind];
        u.ctx.fillStyle = color(tone);
        u.ctx.beginPath();
        for (const [dx, dy] of corners) u.ctx.lineTo(x(mark.at) + dx * px, top + dy * px);
        u.ctx.fill();
        u.ctx.fillStyle = color(tone) + "40";
        u.ctx.fillRect(Math.round(x(mark.at)), top, px, u.bbox.height);
      }
    }

    // A finger needs a wide target, so this takes the nearest mark of each kind.
    function marksAt(u) {
      const distance = (m) => Math.abs(u.valToPos(m.at, "x") - u.cursor.left);
      const near = marks.filter((m) => distance(m) <= 12 && u.cursor.top <= strip + 12).sort((a, b) => distance(a) - distance(b));
      return Object.keys(symbols).flatMap((kind) => near.find((m) => m.kind === kind) ?? []);
    }

    const markText = (m) => `${moment(m.at)}: ${m.text}` + (m.more ? ` (and ${round(m.more)} more soon after)` : "");
    const most = Math.max(0, ...borrowed);
    return {
      ...chart,
      summary: chart.summary + (most ? ` Borrowed up to ${bytes.text(most)}.` : ""),
      hover(u) {
        const mib = borrowed[chart.period(u)];
        return marksAt(u).map(markText).join("\n") || chart.hover(u) + (mib > 0 ? `, borrowed ${bytes.text(mib)}` : "");
      },
      options: {
        ...chart.options,
        height: chart.options.height + strip,
        scales: { x: { range: [Math.min(...times), Math.max(...times)] }, y: { range: [0, highest * (1 + strip / plotHeight)] } },
        hooks: { draw: [drawMarks] },
      },
    };
  }

  function timeline({ rows }) {
    const lanes = rows.flatMap((w) => w.lanes), bars = lanes.flat();
    const owners = rows.flatMap((w) => w.lanes.map(() => w));
    const from = Math.min(...bars.map((b) => b.from)), to = Math.max(from + 2, ...bars.map((b) => b.to));
    const laneHeight = Math.min(22, 440 / lanes.length);
    const firstLanes = rows.map((w) => owners.indexOf(w));
    const labelEvery = Math.ceil(14 / Math.min(...rows.map((w) => w.lanes.length * laneHeight)));
    const label = (w, i) => (i % labelEvery ? "" : w.name.length > 14 ? w.name.slice(0, 13) + "…" : w.name);

    function drawBars(u) {
      const x = (t) => u.valToPos(t, "x", true), y = (lane) => u.valToPos(lane, "y", true);
      lanes.forEach((lane, i) => {
        for (const bar of lane) {
          u.ctx.fillStyle = bar.tone === "done" ? color("good") + "80" : color(bar.tone);
          u.ctx.fillRect(x(bar.from), y(i + 0.15), Math.max(2, x(bar.to) - x(bar.from) - 1), y(0.7) - y(0));
        }
      });
    }

    return {
      summary: "Point at a bar, or tap it, for details.",
      data: [[from, to], [null, null]],
      hover(u) {
        const lane = lanes[Math.floor(u.posToVal(u.cursor.top, "y"))] ?? [];
        const within = (px) => (b) => u.valToPos(b.from, "x") - px <= u.cursor.left && u.cursor.left <= u.valToPos(b.to, "x") + px;
        const bar = lane.find(within(0)) ?? lane.find(within(10));
        return bar?.text ?? "";
      },
      options: {
        height: Math.round(lanes.length * laneHeight) + 52,
        scales: { y: { dir: -1, range: [0, lanes.length] } },
        axes: [
          timeAxis(),
          axis({ size: 105, grid: { show: false }, splits: () => rows.map((w, i) => firstLanes[i] + w.lanes.length / 2), values: () => rows.map(label) }),
          axis({ scale: "y", side: 1, size: 0, grid: { stroke: color("dim"), width: 1 }, splits: () => firstLanes, values: () => [] }), // lines between rows
        ],
        series: [{}, {}],
        hooks: { draw: [drawBars] },
      },
    };
  }

  // resource returns the chart function for one field of the cluster's or a job's data.
  const resource = (field, unit) => (d) => {
    if (!d.seconds) return null;
    if (d.bands) return stacked(d.seconds, d[field], unit, d.bands.map((b) => ({ name: b.name, values: b[field] })));
    return marked(use(d.seconds, d[field], unit), d.seconds, d.marks, field === "memory_mib" ? d.borrowed_mib : []);
  };
  const kinds = {
    cores: resource("cores", cores),
    memory: resource("memory_mib", bytes),
    disk: resource("disk_mib", bytes),
    timeline: (d) => (d.rows.length ? timeline(d) : null),
  };
  const plots = new Map(), drawn = new Map(); // by box; drawn has the JSON

  function draw(box) {
    const source = document.querySelector(`[data-live="${box.dataset.source}"]`);
    const chart = kinds[box.dataset.chart](JSON.parse(source.dataset.json));
    const { left, top } = plots.get(box)?.cursor ?? { left: -1, top: -1 };
    plots.get(box)?.destroy();
    plots.delete(box);
    drawn.set(box, source.dataset.json);
    box.closest("[data-drawn]").hidden = !chart;
    if (!chart) return;
    const note = box.parentElement.querySelector("output");
    const show = (text) => {
      const isSelected = getSelection().containsNode(note, true) && !getSelection().isCollapsed;
      if (!isSelected) note.textContent = text || chart.summary;
      note.classList.toggle("pointed", !!text);
    };
    show("");
    box.hidden = !chart.options;
    if (!chart.options) return;
    box.style.minHeight = chart.options.height + "px"; // or the page would jump on each update
    plots.set(box, new uPlot({
      ...chart.options,
      width: box.clientWidth,
      tzDate: (seconds) => uPlot.tzDate(new Date(seconds * 1000), "UTC"), // puts ticks at whole hours and days of UTC
      padding: [8, 32, 0, 0],
      legend: { show: false },
      cursor: { left, top, y: false, drag: { x: false }, points: { show: false } },
      hooks: { ...chart.options.hooks, setCursor: [(u) => show(u.cursor.left >= 0 ? chart.hover(u) : "")] },
    }, chart.data, box));
  }

  const drawAll = () => document.querySelectorAll("[data-chart]").forEach(draw);
  document.addEventListener("hearth:updated", () => document.querySelectorAll("[data-chart]").forEach((box) => {
    if (drawn.get(box) !== document.querySelector(`[data-live="${box.dataset.source}"]`).dataset.json) draw(box);
  }));
  addEventListener("resize", drawAll);
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", drawAll);
  drawAll();
})();
