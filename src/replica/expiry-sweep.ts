import { shareMs, TimeShare } from "../env/scheduler.ts";
import type { Bytes } from "../lib/bytes.ts";
import { ColdRead } from "../lib/cold-read.ts";
import { KvraftError } from "../lib/error.ts";
import { sweepCommand } from "../wire/command.ts";
import type { ClusterTime } from "./cluster-time.ts";
import type { UsedParts } from "./member-parts.ts";
import type { Quota } from "./space/quota.ts";

interface Neighbours extends UsedParts<"clock" | "machine" | "driver"> {
  readonly time: ClusterTime;
  readonly quota: Quota;
}

/** One check searches at most this many rows. */
const searchRowsMax = 4096;
/** The pause between two passes over the expiry index, in ms. Each row that the last pass kept adds `restMsPerRow`. */
const restMs = 5_000;
const restMsPerRow = 1;

/**
 * On the leader, walks through the expiry index, and proposes the removal of rows whose keys were deleted or got another
 * time. Without this, such a row would take space until it is due, which may be years later.
 */
export class ExpirySweep {
  readonly #replica: Neighbours;
  /** Where the present pass goes on; undefined between two passes. */
  #next: Bytes | undefined;
  /** The revision at the start of the last pass. Only a change of a key can outdate a row. */
  #revision = 0;
  #endedAtMs = 0;
  #keptCount = 0;
  #proposedIndex = 0;

  constructor(replica: Neighbours) {
    this.#replica = replica;
  }

  /** Called several times a second. */
  tick(): void {
    const { clock, machine, driver, time, quota } = this.#replica;
    if (machine.firstExpiryMs === Number.POSITIVE_INFINITY) return;
    if (!time.isRunning || machine.isWriting || driver.applied.index < this.#proposedIndex) return;
    if (this.#next === undefined) {
      const pauseMs = restMs + (quota.isNear ? 0 : this.#keptCount * restMsPerRow);
      if (machine.revision === this.#revision || clock.monotonicMs() - this.#endedAtMs < pauseMs) return;
      this.#revision = machine.revision;
      this.#keptCount = 0;
    }
    try {
      this.#search();
    } catch (error) {
      // Give up this pass at a corrupt block, and try again in the next. Clients' reads of that block report the corruption.
      if (!(error instanceof KvraftError)) throw error;
      this.#next = undefined;
    }
    this.#endedAtMs = clock.monotonicMs();
  }

  /** The last proposal may be lost, so the next pass begins anew. */
  lostLeadership(): void {
    this.#next = undefined;
    this.#revision = 0;
    this.#proposedIndex = 0;
  }

  #search(): void {
    const { clock, machine, driver, time } = this.#replica;
    const share = new TimeShare(clock, shareMs.expirySweep);
    share.begin();
    let visits = 0;
    const mayGoOn = () => ++visits % 64 !== 0 || (visits < searchRowsMax && share.hasTime());
    const found = machine.withoutBlocking((from) => machine.findOutdated(from, mayGoOn), this.#next);
    if (found instanceof ColdRead) return;
    const { rows, keptCount, next } = found;
    if (rows.length > 0) {
      const started = time.prepare() ? driver.propose(sweepCommand(time.nextStampMs(), rows)) : undefined;
      if (started?.ok !== true) {
        this.#next = rows[0];
        return;
      }
      this.#proposedIndex = started.index;
    }
    this.#keptCount += keptCount;
    this.#next = next;
  }
}
