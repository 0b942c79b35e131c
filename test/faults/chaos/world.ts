import { defaultEtcd } from "../../../src/config/defaults.ts";
import type { Prng } from "../../../src/env/prng.ts";

/** The settings of a run that follow from its seed. */
export interface World {
  /** The memtables are small, so that flushes and merges happen often. */
  readonly memtableBytes: number;
  /** The log segments are small, so that the log often begins a new file. */
  readonly segmentBytes: number;
  /** The largest value: what a log segment holds, or what a request to the etcd port holds. */
  readonly valueBytes: number;
  /** The log keeps few old entries, so that a node that was down needs a snapshot. */
  readonly logTailEntries: number;
  readonly logTailBytes: number;
  /** The timings of each node. */
  readonly timings: readonly Timings[];
  readonly clients: readonly ClientPlan[];
}

export type Timings = Readonly<Record<"heartbeat" | "electionMin" | "electionMax", string>>;

export interface ClientPlan {
  /** A third of the clients use the etcd port. */
  readonly speaksEtcd: boolean;
  readonly lanes: number;
  readonly thinkMsMax: number;
  /**
   * The time limit of requests. After a short one, a client gives up with an unknown outcome and looks for another
   * leader.
   */
  readonly timeoutMs: number;
}

export const keyBytesMax = 128;
/** A log segment must be this much larger than a value. */
const segmentSlackBytes = 4_096 + keyBytesMax;

/**
 * The guarantees do not depend on time, so the nodes may have different timings. An isolated leader steps down after one
 * to two times `electionMin`. The others elect a new leader after `electionMin` to `electionMax`. When these two
 * settings are close, there are two leaders for a longer time. Only in this time can a test find reads that do not ask a
 * majority.
 */
const ordinary: Timings = { heartbeat: "50ms", electionMin: "300ms", electionMax: "600ms" };
const hasty: Timings = { heartbeat: "30ms", electionMin: "200ms", electionMax: "400ms" };
const narrow: Timings = { heartbeat: "50ms", electionMin: "500ms", electionMax: "550ms" };

/** Some clients always have this short time limit, so that they find a new leader quickly. */
const hastyTimeoutMs = 250;
const hastyClients = 2;

export function drawWorld(prng: Prng, nodes: number): World {
  const clientCount = prng.int(5, 8);
  const world = {
    memtableBytes: prng.pick([4_096, 16_384, 65_536]),
    segmentBytes: prng.pick([8_192, 8_192, 32_768, 131_072]),
    logTailEntries: prng.pick([0, 20, 100]),
    logTailBytes: prng.pick([0, 16_384, 65_536]),
    timings: drawTimings(prng, nodes),
    clients: Array.from({ length: clientCount }, (_, index) => ({
      speaksEtcd: index >= clientCount - Math.round(clientCount / 3),
      lanes: prng.int(1, 3),
      thinkMsMax: prng.int(30, 140),
      timeoutMs: index < hastyClients ? hastyTimeoutMs : prng.pick([700, 1_500, 5_000, 10_000]),
    })),
  };
  // Tiny segments and the largest requests exclude each other, so each gets half of the seeds.
  const valueBytes = prng.chance(1, 2)
    ? defaultEtcd.requestBytes - keyBytesMax
    : world.segmentBytes - segmentSlackBytes;
  return { ...world, valueBytes, segmentBytes: valueBytes + segmentSlackBytes };
}

/** Draws the timings of all nodes. Mostly they are equal. */
function drawTimings(prng: Prng, nodes: number): Timings[] {
  const equal = prng.chance(3, 4) ? prng.pick([ordinary, narrow, narrow]) : undefined;
  return Array.from({ length: nodes }, () => equal ?? prng.pick([ordinary, hasty, narrow]));
}

export function describeWorld(world: World): string {
  const { memtableBytes, segmentBytes, logTailEntries, logTailBytes, timings, clients } = world;
  const lanes = clients.reduce((sum, client) => sum + client.lanes, 0);
  return (
    `memtables of ${memtableBytes} bytes, segments of ${segmentBytes}, values up to ${world.valueBytes}, ` +
    `a tail of ${logTailEntries} entries or ${logTailBytes} bytes, ` +
    `elections from ${timings.map(({ electionMin }) => electionMin).join(", ")} on; ` +
    `${clients.length} clients with ${lanes} requests at a time, giving up after ` +
    `${clients.map(({ timeoutMs }) => timeoutMs).join(", ")} ms`
  );
}
