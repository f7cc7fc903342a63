// Draws each [data-chart] element with uPlot. Its data is the JSON in the [data-live] element named
// by data-source, which hearth.js keeps current.
"use strict";

(function () {
  const font = "12px system-ui, sans-serif";
  const color = (name) => getComputedStyle(document.documentElement).getPropertyValue("--" + name).trim();
  const round = (n) => n.toLocaleString("en", { maximumFractionDigits: 1 });

  function clock(seconds, precise) {
    return new Date(seconds * 1000).toLocaleTimeString([], { hourCycle: "h23", timeStyle: precise ? "medium" : "short" });
  }

  const date = (seconds) => new Date(seconds * 1000).toLocaleDateString([], { month: "short", day: "numeric" });
  const moment = (seconds) => `${date(seconds)}, ${clock(seconds, true)}`;

  function axis(more) {
    return { font, stroke: color("dim"), ticks: { show: false }, grid: { stroke: color("line"), width: 1 }, ...more };
  }

  function timeAxis() {
    const day = 86400, steps = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14400, 21600, 43200, day, 7 * day, 30 * day];
    // The first tick of each day also has the date.
    const label = (t, before, step) => step >= day ? date(t) : clock(t, step < 60) + (before && date(before) === date(t) ? "" : "\n" + date(t));
    return axis({ size: 44, space: 75, incrs: steps, values: (u, ticks, i, space, step) => ticks.map((t, n) => label(t, ticks[n - 1], step)) });
  }

  // Each chart function returns uPlot's options and data, and hover, which describes the point under
  // the cursor.
  function usage(seconds, used, offered, unit) {
    const paths = uPlot.paths.stepped({ align: 1 }), points = { show: false };
    const top = Math.max(1, ...offered, ...used);
    return {
      data: [seconds, used, offered],
      hover: ({ cursor: { idx } }) => `${moment(seconds[idx])}: ${round(used[idx])} of ${round(offered[idx])} ${unit}`,
      options: {
        height: 164,
        scales: { y: { range: [0, top * 1.05] } },
        axes: [timeAxis(), axis({ size: 48, space: 24 })],
        series: [
          {},
          { paths, points, stroke: color("ember"), fill: color("ember") + "33", width: 2 },
          { paths, points, stroke: color("dim"), dash: [4, 4] },
        ],
      },
    };
  }

  // Each band is filled from its running total down to zero, so the lower ones are drawn last.
  function stacked(seconds, bands, offered, unit) {
    let sum = seconds.map(() => 0);
    const totals = bands.map((b) => (sum = sum.map((n, i) => n + b.values[i])));
    const chart = usage(seconds, sum, offered, unit), [time, used, limit] = chart.options.series;
    const fills = bands.map((b, i) => ({ ...used, width: 0, fill: color("band" + i) }));
    return {
      data: [seconds, ...totals.toReversed(), offered],
      hover(u) {
        const at = u.cursor.idx, y = u.posToVal(u.cursor.top, "y"), band = bands.find((b, i) => y <= totals[i][at]);
        return band ? `${moment(seconds[at])}: ${band.name} has ${round(band.values[at])} of ${round(offered[at])} ${unit}` : chart.hover(u);
      },
      options: { ...chart.options, height: 234, series: [time, ...fills.toReversed(), limit] },
    };
  }

  function timeline({ workers }) {
    const lanes = workers.flatMap((w) => w.lanes), bars = lanes.flat();
    const owners = workers.flatMap((w) => w.lanes.map(() => w));
    const from = Math.min(...bars.map((b) => b.from)), to = Math.max(from + 2, ...bars.map((b) => b.to));
    const laneHeight = Math.min(22, 440 / lanes.length);
    const firstLanes = workers.map((w) => owners.indexOf(w));
    const labelEvery = Math.ceil(14 / Math.min(...workers.map((w) => w.lanes.length * laneHeight)));
    const label = (w, i) => (i % labelEvery ? "" : w.name.length > 14 ? w.name.slice(0, 13) + "…" : w.name);

    function drawBars(u) {
      const x = (t) => u.valToPos(t, "x", true), y = (lane) => u.valToPos(lane, "y", true);
      lanes.forEach((lane, i) => {
        for (const bar of lane) {
          u.ctx.fillStyle = color(bar.tone === "done" ? "busy" : bar.tone === "busy" ? "warn" : bar.tone);
          u.ctx.fillRect(x(bar.from), y(i + 0.15), Math.max(2, x(bar.to) - x(bar.from) - 1), y(0.7) - y(0));
        }
      });
    }

    return {
      data: [[from, to], [null, null]],
      hover(u) {
        const lane = Math.floor(u.posToVal(u.cursor.top, "y")), t = u.posToVal(u.cursor.left, "x");
        const bar = lanes[lane]?.find((b) => b.from <= t && t <= b.to);
        return bar ? `${bar.text}, on ${owners[lane].name}` : "";
      },
      options: {
        height: Math.round(lanes.length * laneHeight) + 52,
        scales: { y: { dir: -1, range: [0, lanes.length] } },
        axes: [
          timeAxis(),
          axis({ size: 105, grid: { show: false }, splits: () => workers.map((w, i) => firstLanes[i] + w.lanes.length / 2), values: () => workers.map(label) }),
          axis({ scale: "y", side: 1, size: 0, grid: { stroke: color("dim"), width: 1 }, splits: () => firstLanes, values: () => [] }), // lines between workers
        ],
        series: [{}, {}],
        hooks: { draw: [drawBars] },
      },
    };
  }

  const gib = (mib) => mib.map((n) => n / 1024);
  const kinds = {
    cores: (d) => d.bands
      ? stacked(d.seconds, d.bands.map((b) => ({ name: b.name, values: b.cores })), d.cores, "cores")
      : usage(d.seconds, d.cores_allocated, d.cores, "cores"),
    memory: (d) => d.bands
      ? stacked(d.seconds, d.bands.map((b) => ({ name: b.name, values: gib(b.memory_mib) })), gib(d.memory_mib), "GiB")
      : usage(d.seconds, gib(d.memory_allocated_mib), gib(d.memory_mib), "GiB"),
    timeline: (d) => (d.workers.length ? timeline(d) : null),
  };
  const plots = new Map();

  function draw(box) {
    const source = document.querySelector(`[data-live="${box.dataset.source}"]`);
    const chart = kinds[box.dataset.chart](JSON.parse(source.dataset.json));
    const { left, top } = plots.get(box)?.cursor ?? { left: -1, top: -1 };
    plots.get(box)?.destroy();
    plots.delete(box);
    box.closest(".card").hidden = !chart;
    if (!chart) return;
    const note = box.parentElement.querySelector("output");
    const setCursor = [(u) => { note.textContent = u.cursor.left >= 0 && u.cursor.idx != null ? chart.hover(u) : ""; }];
    plots.set(box, new uPlot({
      ...chart.options,
      width: box.clientWidth,
      padding: [8, 32, 0, 0],
      legend: { show: false },
      cursor: { left, top, y: false, drag: { x: false }, points: { show: false } },
      hooks: { ...chart.options.hooks, setCursor },
    }, chart.data, box));
  }

  const drawAll = () => document.querySelectorAll("[data-chart]").forEach(draw);
  document.addEventListener("hearth:updated", drawAll);
  addEventListener("resize", drawAll);
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", drawAll);
  drawAll();
})();
