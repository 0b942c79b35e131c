import { decodeSessionOf, type SessionStamp } from "../kv/command-head.ts";
import type { Result } from "../kv/result.ts";
import { keptPayloadBytesMax, returnedBytesMax } from "../kv/state-limits.ts";
import type { StateMachine } from "../kv/state-machine.ts";
import type { Bytes } from "../lib/bytes.ts";

/** A client whose reply was lost with the leader finds the next leader within this time. */
const keptMs = 10_000;

interface KeptResult {
  readonly result: Result;
  readonly atMs: number;
  readonly permissionRevision: number;
}

/**
 * The newest results that are too large for their sessions. Each member computes them anyway, and keeps them for a few
 * seconds in its own memory. So a retry after a change of the leader gets its whole result instead of ErrResultGone.
 */
export class RecentResults {
  /** The oldest comes first. */
  readonly #kept = new Map<string, KeptResult>();
  #bytes = 0;
  #nowMs = 0;
  readonly #machine: StateMachine;

  constructor(machine: StateMachine) {
    this.#machine = machine;
  }

  applied(command: Bytes, result: Result): void {
    if (result.payload.length <= keptPayloadBytesMax) return;
    const session = decodeSessionOf(command);
    if (session === undefined || this.#kept.has(nameOf(session))) return;
    this.#kept.set(nameOf(session), {
      result,
      atMs: this.#nowMs,
      permissionRevision: this.#machine.users.meta.revision,
    });
    this.#bytes += result.payload.buffer.byteLength;
    this.tick(this.#nowMs);
  }

  /** Returns the whole result of a retry, if it is kept, and if its user cannot have lost a permission since. */
  complete(session: SessionStamp, stored: Result): Result {
    const kept = stored.status === "ErrResultGone" ? this.#kept.get(nameOf(session)) : undefined;
    return kept?.permissionRevision === this.#machine.users.meta.revision ? kept.result : stored;
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    if (this.#bytes === 0) return;
    for (const [name, { result, atMs }] of this.#kept) {
      if (this.#bytes <= returnedBytesMax && nowMs - atMs < keptMs) return;
      this.#kept.delete(name);
      this.#bytes -= result.payload.buffer.byteLength;
    }
  }
}

function nameOf({ name, bornMs, sequence }: SessionStamp): string {
  return `${bornMs} ${sequence} ${name}`;
}
