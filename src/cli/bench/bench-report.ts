import { formatSize } from "../../config/units.ts";
import { alignColumns } from "../output/columns.ts";
import { jsonLine } from "../output/output.ts";
import type { BenchPlan } from "./bench-flags.ts";
import type { Latencies } from "./latencies.ts";
import type { Load, LoadResult } from "./load.ts";
import { requestKinds } from "./workload.ts";

const barColumns = 40;

export function benchJson(plan: BenchPlan, load: Load<unknown>, result: LoadResult): string {
  const kinds = kindsOf(load).map(([kind, times]) => [kind, { requests: times.count, ...times.summary() }]);
  return jsonLine({ ...result, kinds: Object.fromEntries(kinds), histogram: load.latencies.bars(), plan });
}

export function benchText(plan: BenchPlan, load: Load<unknown>, result: LoadResult): string {
  const { operations, seconds, perSecond, failures, unsent, clientCpuUs } = result;
  const sizes = [...new Set([plan.valueBytesMin, plan.valueBytesMax])].map(formatSize).join(" to ");
  const kinds = kindsOf(load);
  if (kinds.length > 1 || unsent > 0) kinds.push(["all", load.latencies]);
  const rows = kinds.map(([kind, times]) => [
    kind,
    `${times.count}`,
    ...Object.values(times.summary()).map(formatMs),
  ]);
  return [
    `${Math.round(perSecond)} requests/s: ${operations} done in ${seconds.toFixed(1)} s, ${failures} failed`,
    ...(unsent > 0 ? [`${unsent} more were due, but all clients waited for replies`] : []),
    `clients ${plan.clients}, connections ${plan.connections}, keys ${plan.keyCount} (${plan.distribution}), ` +
      `values ${sizes}`,
    `this process used ${clientCpuUs.toFixed(1)} us of processor time for each request`,
    "",
    alignColumns([["KIND", "REQUESTS", "P50", "P90", "P99", "P99.9", "WORST"], ...rows]),
    histogramText(load.latencies),
  ].join("\n");
}

export function formatMs(ms: number): string {
  return `${ms < 100 ? ms.toPrecision(3) : Math.round(ms)}ms`;
}

function kindsOf({ latenciesByKind }: Load<unknown>): [string, Latencies][] {
  return [...latenciesByKind].sort(([a], [b]) => requestKinds.indexOf(a) - requestKinds.indexOf(b));
}

function histogramText(latencies: Latencies): string {
  const bars = latencies.bars();
  const most = Math.max(...bars.map(({ count }) => count));
  const rows = bars.map(({ belowMs, count }) => [
    formatMs(belowMs),
    `${count}`,
    "#".repeat(Math.ceil((barColumns * count) / most)),
  ]);
  return alignColumns([["BELOW", "REQUESTS", ""], ...rows]);
}
