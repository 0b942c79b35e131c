import type { Measure, Point } from "./rates.ts";

export const chartSpanMs = 60_000;

/**
 * Returns the SVG paths of one measure: its line, and the area below the line. The drawing is 100 units wide and high. The
 * newest point is at the right edge, and the value `top` is at the upper edge. An unknown value leaves a gap.
 */
export function pathsOf(points: readonly Point[], measure: Measure, top: number) {
  const stretches: [x: number, y: number][][] = [[]];
  for (const { atMs, [measure]: value } of points) {
    const x = coordinateOf((points.at(-1)!.atMs - atMs) / chartSpanMs);
    if (value === undefined) stretches.push([]);
    else stretches.at(-1)!.push([x, coordinateOf(value / top)]);
  }
  const drawn = stretches.filter((stretch) => stretch.length > 0);
  return {
    line: drawn.map((stretch) => `M${stretch.join("L")}h0`).join(""),
    area: drawn.map((stretch) => `M${stretch[0]![0]},100L${stretch.join("L")}V100Z`).join(""),
  };
}

/** Turns the share 0 into 100 and the share 1 into 0, with at most two decimals. */
const coordinateOf = (share: number) => Math.round(10_000 * (1 - share)) / 100;
