import type { Prng } from "../../../src/env/prng.ts";
import { atOnceLimits } from "../../../src/kv/execution.ts";
import { sessionLimits } from "../../../src/kv/session-table.ts";
import { Store } from "../../../src/leveldb/store.ts";
import type { Plan } from "./plan.ts";
import { wrap } from "./wrap.ts";

/** Limits of a server that 15 virtual seconds would never reach. They are the same for all machines of a world. */
export interface Thresholds {
  /** When sessions are evicted, expire and are parked. */
  readonly sessions: Partial<typeof sessionLimits>;
  readonly snapshotPieceBytes?: number;
  /** A command that writes more keys is a large one. */
  readonly atOnceKeys?: number;
}

export function drawThresholds(prng: Prng, { weather, lastSilence }: Plan): Thresholds {
  // A follower asks for several pieces at once, and relies on TCP to keep those requests in order.
  const keepsOrder = weather.lossPerMille + weather.delayPerMille === 0;
  const count = prng.chance(1, 4) ? prng.int(2, 8) : undefined;
  return {
    sessions: {
      // After a silence, all clients write at once. With too few sessions, they would evict each other past the time limit.
      ...(count !== undefined && lastSilence === undefined && { count }),
      ...(prng.chance(1, 4) && { lifeMs: prng.int(2000, 8000) }),
      ...(prng.chance(1, 2) && { heldBytes: prng.pick([0, 200, 1000]) }),
    },
    ...(prng.chance(3, 4) && keepsOrder && { snapshotPieceBytes: prng.pick([200, 2000]) }),
    ...(prng.chance(1, 2) && { atOnceKeys: prng.int(0, 3) }),
  };
}

export function endsSessions(thresholds: Thresholds | undefined): boolean {
  return thresholds?.sessions.count !== undefined || thresholds?.sessions.lifeMs !== undefined;
}

export function withThresholds(thresholds: Thresholds | undefined, run: () => void): void {
  if (thresholds === undefined) return run();
  const { sessions, snapshotPieceBytes = Infinity, atOnceKeys = atOnceLimits.keys } = thresholds;
  using _sessions = lower(sessionLimits, sessions);
  using _commands = lower(atOnceLimits, { keys: atOnceKeys });
  using _pieces = wrap(Store, "scanDurable", function (scanDurable, ...given) {
    const scan = scanDurable.apply(this, given);
    const read = scan.read.bind(scan);
    scan.read = (bytes) => read(Math.min(bytes, snapshotPieceBytes));
    return scan;
  });
  run();
}

function lower(limits: object, lowered: object): Disposable {
  const real = { ...limits };
  Object.assign(limits, lowered);
  return { [Symbol.dispose]: () => void Object.assign(limits, real) };
}
