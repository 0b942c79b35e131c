import type { Timer } from "../env/clock.ts";
import { assert } from "../lib/assert.ts";
import type { Bytes } from "../lib/bytes.ts";
import { ByteReader } from "../lib/codec.ts";
import type { Replica } from "../replica/replica.ts";
import type { Renewal } from "../wire/commands/renew.ts";
import type { Caller } from "./caller.ts";
import { RenewalBatch } from "./renewal-batch.ts";

type Sources = Pick<Replica, "clock" | "driver" | "machine" | "time">;

/** A batch waits at most until this many ms after the previous one was proposed. */
const delayMsMax = 20;
/** Fewer concurrent requests never wait, so that a few other clients do not slow down one that renews in a loop. */
const concurrentMin = 8;
/** The renewal of a lease with less time left never waits. */
const leftMsMin = 1000;

/**
 * Collects the renewals of leases for one log entry. While many clients renew, a batch waits until it has as many requests
 * as were unanswered at once since the previous batch. So callers that renew in loops wait only for each other, while the
 * batches of independent clients grow until they reach `delayMsMax`.
 */
export class RenewalQueue {
  readonly #replica: Sources;
  readonly #propose: (batch: RenewalBatch) => void;
  #batch: RenewalBatch | undefined;
  #isUrgent = false;
  #unansweredCount = 0;
  /** The highest `#unansweredCount` since the previous batch was proposed. */
  #concurrentCount = 0;
  #proposedMs = Number.NEGATIVE_INFINITY;
  #timer: Timer | undefined;

  constructor(replica: Sources, propose: (batch: RenewalBatch) => void) {
    this.#replica = replica;
    this.#propose = propose;
  }

  /** The number of requests that are not answered yet, including those of proposed batches. */
  get count(): number {
    return this.#unansweredCount;
  }

  add(caller: Caller, renewal: Renewal): void {
    if (this.#batch?.hasRoomFor(renewal.ids) === false) this.flush();
    this.#batch ??= new RenewalBatch(this.#answered);
    this.#batch.add(caller, renewal);
    this.#concurrentCount = Math.max(this.#concurrentCount, ++this.#unansweredCount);
    const { clock, driver } = this.#replica;
    const leftMs = this.#proposedMs + delayMsMax - clock.monotonicMs();
    this.#isUrgent ||=
      leftMs <= 0 ||
      this.#concurrentCount < concurrentMin ||
      this.#batch.count >= this.#concurrentCount ||
      !this.#haveTime(renewal.ids);
    if (this.#isUrgent) driver.schedule();
    else this.#timer ??= clock.after(leftMs, this.#endDelay);
  }

  iterationBegins(): void {
    if (this.#isUrgent) this.flush();
  }

  /** Proposes the waiting renewals now. */
  flush(): void {
    const batch = this.take();
    if (batch === undefined) return;
    this.#proposedMs = this.#replica.clock.monotonicMs();
    this.#concurrentCount = this.#unansweredCount;
    this.#propose(batch);
  }

  /** Removes and returns the renewals that are not proposed yet. */
  take(): RenewalBatch | undefined {
    const batch = this.#batch;
    this.#batch = undefined;
    this.#isUrgent = false;
    this.#timer?.cancel();
    this.#timer = undefined;
    return batch;
  }

  #haveTime(ids: Bytes): boolean {
    const { machine, time } = this.#replica;
    if (!machine.areLeasesWhole) return false;
    const deadlineMsMin = time.leaseMs + leftMsMin;
    for (const reader = new ByteReader(ids); reader.remaining > 0;)
      if ((machine.leases.get(reader.id())?.deadlineMs ?? 0) < deadlineMsMin) return false;
    return true;
  }

  readonly #endDelay = (): void => {
    this.#isUrgent = true;
    this.#replica.driver.schedule();
  };

  readonly #answered = (): void => {
    this.#unansweredCount--;
    assert(this.#unansweredCount >= 0, "a renewal is answered once");
  };
}
