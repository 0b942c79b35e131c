import type { Clock } from "../../env/clock.ts";
import { assert } from "../../lib/assert.ts";
import type { CallGate } from "../../rpc/call-gate.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import type { Connection } from "../../rpc/connection.ts";
import { packetBytesMax } from "../../rpc/wire-limits.ts";

/** A probe that is lost holds up the requests until its connection is replaced, so probes are this many ms apart. */
const probeEveryMs = 5_000;

/**
 * Finds out whether large requests reach a peer. With a wrong MTU, such a request silences its connection, and the next
 * connection works again until the next one. So after a stall, a ping of the size that stalled is sent until one arrives.
 * Requests wait meanwhile, because they would be lost behind that ping.
 */
export class MtuProbe implements CallGate {
  readonly #clock: Clock;
  #connection: Connection | undefined;
  #stalledBytes = 0;
  #isProbing = false;
  #dueMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether a large request has stalled, and no probe has passed since then. */
  get hasStalled(): boolean {
    return this.#stalledBytes > 0;
  }

  connected(connection: Connection | undefined): void {
    this.#connection = connection;
  }

  lost(): void {
    const { isSilent, requests } = this.#connection ?? {};
    if (isSilent) this.#stalledBytes = Math.max(this.#stalledBytes, requests!.largestBytes);
    this.#connection = undefined;
    this.#isProbing = false;
  }

  /** Only a follower probes, because a leader's entries must not wait. It probes a former leader too. */
  tick(end: ClientEnd, isFollower: boolean): void {
    const connection = this.#connection;
    if (!this.hasStalled || connection === undefined || connection.isSilent) return;
    if (this.#isProbing) {
      // On a slow link, the peer's report of a part is proof enough.
      if (!connection.requests.takeProgress()) return;
      [this.#stalledBytes, this.#dueMs, this.#isProbing] = [0, 0, false];
      end.release();
    } else if (isFollower && this.#clock.monotonicMs() >= this.#dueMs) {
      assert(connection === end.connection, "a probe uses the connection of the requests");
      this.#dueMs = this.#clock.monotonicMs() + probeEveryMs;
      this.#isProbing = true;
      connection.probe(Math.min(this.#stalledBytes, packetBytesMax));
      end.check();
    }
  }

  holds(): boolean {
    return this.#isProbing;
  }

  repeats(): boolean {
    return false;
  }
}
