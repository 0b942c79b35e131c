import { describeStall, type StallPart, thresholds } from "../../api/conditions.ts";
import type { Replica } from "../../replica/replica.ts";

/**
 * After a stall of the event loop has ended, health probes still report it for this many ms. Otherwise no probe would see
 * the stall, because the server cannot answer during it.
 */
const loopStallShownMs = 3_000;

/**
 * Detects when the event loop, the Raft log, the store or a command is held up. This class only reports that. The Raft
 * core decides separately whether a stalled leader steps down (raft/stalls.ts and `Raft.overslept`).
 */
export class StallDetector {
  /**
   * How long each part has been stalled, in ms, as of the last `tick`. 0 for no stall.
   */
  readonly stalledMs: Record<StallPart, number> = { loop: 0, log: 0, store: 0, apply: 0 };
  readonly counts: Record<StallPart, number> = { loop: 0, log: 0, store: 0, apply: 0 };
  /** The total time, in ms, that each part has spent in stalls (without progress). */
  readonly sumsMs: Record<StallPart, number> = { loop: 0, log: 0, store: 0, apply: 0 };
  readonly #replica: Replica;
  #checkedMs: number;
  /** When the last stall of the event loop ended. */
  #resumedMs = Number.NEGATIVE_INFINITY;

  constructor(replica: Replica) {
    this.#replica = replica;
    this.#checkedMs = replica.clock.monotonicMs();
  }

  /**
   * Detects stalls. Call it several times a second, and before reading the results. A long gap between two calls is reported
   * as a stall of the event loop.
   */
  tick(): void {
    const [{ clock }, { meter }] = [this.#replica, this.#replica.driver];
    const nowMs = clock.monotonicMs();
    const pauseMs = nowMs - this.#checkedMs;
    this.#checkedMs = nowMs;
    if (pauseMs >= thresholds.stallMs) {
      this.#resumedMs = nowMs;
      this.stalledMs.loop = 0;
      this.#update("loop", pauseMs);
    } else if (nowMs - this.#resumedMs >= loopStallShownMs) this.stalledMs.loop = 0;
    // Measure how long the current log write has taken. Count only the time since the event loop's last stall ended, because
    // such a stall makes a healthy disk look slow. But if the log is already reported as stalled, count from the start of
    // the write.
    const sinceMs =
      this.stalledMs.log > 0 ? meter.writeBeganMs : Math.max(meter.writeBeganMs, this.#resumedMs);
    // A write that waits for disk space is no stall: no restart would help it, and the status of the disk reports it.
    this.#update("log", this.#replica.persister.waitsForSpace ? 0 : nowMs - sinceMs);
    this.#update("store", meter.storeHeldUpMs);
    this.#update("apply", nowMs - meter.commandBeganMs);
  }

  #update(part: StallPart, measuredMs: number): void {
    const { log, config } = this.#replica;
    const beforeMs = this.stalledMs[part];
    const msMin = part === "apply" ? thresholds.commandStallMs : thresholds.stallMs;
    const ms = measuredMs >= msMin ? Math.round(measuredMs) : 0;
    this.stalledMs[part] = ms;
    this.sumsMs[part] += Math.max(0, ms - beforeMs);
    if (beforeMs > 0 && ms === 0)
      log("info", `The ${part === "apply" ? "state machine" : part} works again after ${beforeMs} ms`);
    if (beforeMs > 0 || ms === 0) return;
    this.counts[part]++;
    const disk = `check the disk of "${config.dataDir}"`;
    const ofDisk = `${disk}. If there are other voters, this node does not lead until the ${part} works again`;
    const advice = {
      loop: "check whether the machine is overloaded, swaps or was suspended",
      log: ofDisk,
      store: ofDisk,
      apply: `a restart would only repeat it; divide large transactions and deletions, and ${disk}`,
    };
    log("warn", `${describeStall(part, ms)}: ${advice[part]}`);
  }
}
