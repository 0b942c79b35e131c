import { Card } from "../parts/layout.tsx";
import { rounded } from "../quantities.ts";
import { pathsOf } from "./chart-paths.ts";
import type { Measure, Point } from "./rates.ts";

interface ChartProps {
  readonly title: string;
  readonly unit: string;
  /** At most two lines, by their names. */
  readonly lines: Record<string, Measure>;
  readonly points: readonly Point[];
}

/** Shows the newest values as text, and the last minute as lines. */
export function Chart({ title, unit, lines, points }: ChartProps) {
  const measures = Object.values(lines);
  const peak = Math.max(0, ...points.flatMap((point) => measures.map((measure) => point[measure] ?? 0)));
  const peakText = `peak ${rounded(peak)} ${unit}`;
  return (
    <Card title={title} actions={<small>all members</small>}>
      <dl class="figures">
        {Object.entries(lines).map(([name, measure], at) => {
          const value = points.at(-1)?.[measure];
          return (
            <div key={name} class={`line${at}`}>
              <dt>{name}</dt>
              <dd>
                {value === undefined ? "–" : rounded(value)} <small>{unit}</small>
              </dd>
            </div>
          );
        })}
      </dl>
      <svg
        class="chart"
        viewBox="0 0 100 100"
        preserveAspectRatio="none"
        role="img"
        aria-label={`${title} in the last minute: ${peakText}`}
      >
        <path class="grid" d="M0 0H100M0 50H100M0 100H100" />
        {measures.map((measure, at) => {
          const { line, area } = pathsOf(points, measure, peak || 1);
          return (
            <g key={measure} class={`line${at}`}>
              <path class="area" d={area} />
              <path class="line" d={line} />
            </g>
          );
        })}
      </svg>
      <p class="axis">
        <small>last minute</small>
        <small>{peakText}</small>
      </p>
    </Card>
  );
}
