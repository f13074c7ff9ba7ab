// A time-series chart in SVG.

import { h } from "./dom.js";
import { time } from "./format.js";
import { empty } from "./widgets.js";

const [WIDTH, HEIGHT] = [620, 236];
const [LEFT, RIGHT, TOP, BOTTOM] = [48, WIDTH - 6, 10, HEIGHT - 26];
const GRID_STEPS = 4;

/** Draws `points` (`{at, value}`, oldest first; a null value is a gap) and a dot at each time in `marks`. */
export function lineChart(points, { label, format, floor = 0, minimumSpan = 4, marks = [] }) {
  const known = points.filter((point) => point.value !== null);
  if (known.length < 2) return empty("Waiting for traffic.");
  const [start, end] = [known[0].at, points.at(-1).at];
  const step = roundUp(Math.max(minimumSpan, ...known.map((point) => point.value - floor)) / GRID_STEPS);
  const x = (at) => LEFT + ((RIGHT - LEFT) * (at - start)) / Math.max(end - start, 1);
  const y = (value) => BOTTOM - ((BOTTOM - TOP) * (value - floor)) / (step * GRID_STEPS);

  const gridLine = (value) => [
    h("line", { x1: LEFT, x2: RIGHT, y1: y(value), y2: y(value) }),
    h("text", { x: LEFT - 8, y: y(value) + 4, "text-anchor": "end" }, format(value)),
  ];
  const timeLabel = ([anchor, at]) => h("text", { x: x(at), y: HEIGHT - 6, "text-anchor": anchor }, time(at));
  const series = (run) => {
    const line = run.map((point) => `${x(point.at)},${y(point.value)}`).join(" ");
    const area = `${x(run[0].at)},${BOTTOM} ${line} ${x(run.at(-1).at)},${BOTTOM}`;
    return [h("polygon", { points: area }), h("polyline", { points: line })];
  };
  return h(
    "svg.chart",
    { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, role: "img", "aria-label": label },
    Array.from({ length: GRID_STEPS + 1 }, (_, index) => gridLine(floor + index * step)),
    Object.entries({ start, middle: (start + end) / 2, end }).map(timeLabel),
    unbrokenRuns(points).map(series),
    marks.filter((at) => at >= start && at <= end).map((at) => h("circle", { cx: x(at), cy: BOTTOM, r: 3.5 })),
  );
}

/** Rounds up to 1, 2 or 5 times a power of ten, ignoring floating-point noise. */
function roundUp(value) {
  const magnitude = 10 ** Math.floor(Math.log10(value));
  return magnitude * [1, 2, 5, 10].find((factor) => factor * magnitude >= value * 0.999);
}

function unbrokenRuns(points) {
  const runs = [[]];
  for (const point of points) {
    if (point.value === null) runs.push([]);
    else runs.at(-1).push(point);
  }
  return runs.filter((run) => run.length > 0);
}
