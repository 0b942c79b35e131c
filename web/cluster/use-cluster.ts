import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { leaderOf } from "../../src/api/cluster-health.ts";
import { read } from "../api.ts";
import { useHasAppeared } from "../parts/first-paint.ts";
import { type Loaded, noteClusterState, useLoad } from "../parts/use-load.ts";
import { noteFeatureLevel } from "../write.ts";
import { chartSpanMs } from "./chart-paths.ts";
import { readStatus } from "./clock.ts";
import type { Status } from "./health.ts";
import { type Figures, type Point, pointBetween, type Sample } from "./rates.ts";

const everyMs = 1_000;
/** A server that works sends its figures at once. Its status may take longer, because that waits for a member that hangs. */
const figuresMsMax = 1_500;
const statusMsMax = 2_500;

/** How much the server of the console holds. */
export interface Size {
  readonly dataBytes?: number;
  readonly keys?: number;
}

export type Cluster = Loaded<
  { readonly status: Status; readonly held: Size; readonly points: readonly Point[] } | undefined
> & {
  /** The time of the last answer, while the next one is overdue. */
  readonly oldSince: Date | undefined;
};

/**
 * Asks for the status each second, on all pages, and keeps the points of the last minute. Only the page Cluster asks
 * at once. The other pages get their own data first, because the status waits for the slowest member.
 * Fires the event `recovery` on the window when the status shows a leader again.
 */
export function useCluster(isClusterPage: boolean): Cluster {
  const isWanted = useHasAppeared() || isClusterPage;
  const samples = useRef<Sample[]>([]);
  const [oldSince, setOldSince] = useState<Date>();
  const answeredAt = useRef<Date>(undefined);
  const load = async () => {
    if (!isWanted) return undefined;
    const [atMs, since] = [performance.now(), answeredAt.current];
    // The timers of a load do nothing once this load or another one has an answer.
    const expectWithin = (ms: number) =>
      setTimeout(() => answeredAt.current === since && setOldSince(since), ms);
    const figuresTimer = expectWithin(figuresMsMax);
    const [status, figures] = await Promise.all([
      readStatus(),
      read<Figures & Size>("figures").finally(() => {
        clearTimeout(figuresTimer);
        expectWithin(statusMsMax);
      }),
    ]);
    answeredAt.current = new Date();
    setOldSince(undefined);
    const { level } = leaderOf(status.nodes) ?? {};
    if (level !== undefined) noteFeatureLevel(level);
    const kept = samples.current.filter((sample) => sample.atMs >= atMs - chartSpanMs - everyMs);
    // A reload comes out of turn. Its short interval would give a false peak.
    if (kept.every((sample) => sample.atMs < atMs - everyMs / 2)) kept.push({ atMs, figures });
    samples.current = kept;
    return {
      status,
      held: figures,
      points: kept.slice(1).map((sample, at) => pointBetween(kept[at]!, sample)),
    };
  };
  const cluster = useLoad(load, [isWanted], everyMs);
  const states = cluster.data?.status.nodes.map(({ revision, leader }) => [revision, leader]);
  // Without a status, anything may have changed.
  noteClusterState(cluster.error ? `${performance.now()}` : JSON.stringify(states ?? []));
  const isServing = !cluster.error && leaderOf(cluster.data?.status.nodes ?? []) !== undefined;
  useLayoutEffect(() => void (isServing && dispatchEvent(new Event("recovery"))), [isServing]);
  return { ...cluster, oldSince };
}
