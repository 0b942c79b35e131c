import type { Result } from "../kv/result.ts";
import type { StateMachine } from "../kv/state-machine.ts";
import { type Bytes, copyBytes } from "../lib/bytes.ts";
import { decodeSessionOf, type SessionStamp } from "../wire/command-head.ts";
import { keptPayloadBytesMax, returnedBytesMax } from "../wire/state-limits.ts";

/** A client whose reply was lost with the leader finds the next leader within this time. */
const keptMs = 10_000;

interface KeptResult {
  /** Its payload is a part of the ring. */
  readonly result: Result;
  /** How many bytes the ring had passed before the payload. */
  readonly position: number;
  readonly atMs: number;
  readonly permissionRevision: number;
}

/**
 * The newest results that are too large for their sessions. Each member computes them anyway, and keeps them for a few
 * seconds in its own memory. So a retry after a change of the leader gets its whole result instead of ErrResultGone.
 */
export class RecentResults {
  readonly #machine: StateMachine;
  /** The oldest comes first. */
  readonly #kept = new Map<string, KeptResult>();
  /** Holds copies of the payloads. The originals would grow old, and pile up until the next full garbage collection. */
  #ring: Bytes | undefined;
  #position = 0;
  #nowMs = 0;

  constructor(machine: StateMachine) {
    this.#machine = machine;
  }

  applied(command: Bytes, { status, revision, payload }: Result): void {
    const { length } = payload;
    if (length <= keptPayloadBytesMax || length > returnedBytesMax) return;
    const session = decodeSessionOf(command);
    if (session === undefined || this.#kept.has(nameOf(session))) return;
    const leftBytes = returnedBytesMax - (this.#position % returnedBytesMax);
    const position = this.#position + (length > leftBytes ? leftBytes : 0);
    const start = position % returnedBytesMax;
    this.#position = position + length;
    this.#ring ??= new Uint8Array(returnedBytesMax);
    this.#ring.set(payload, start);
    this.#kept.set(nameOf(session), {
      result: { status, revision, payload: this.#ring.subarray(start, start + length) },
      position,
      atMs: this.#nowMs,
      permissionRevision: this.#machine.users.meta.revision,
    });
    this.tick(this.#nowMs);
  }

  /** Returns the whole result of a retry, if it is kept, and if its user cannot have lost a permission since. */
  complete(session: SessionStamp, stored: Result): Result {
    const kept = stored.status === "ErrResultGone" ? this.#kept.get(nameOf(session)) : undefined;
    const { isEnabled, revision } = this.#machine.users.meta;
    if (kept === undefined || (isEnabled && kept.permissionRevision !== revision)) return stored;
    return { ...kept.result, payload: copyBytes(kept.result.payload) };
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    if (this.#ring === undefined) return;
    for (const [name, { position, atMs }] of this.#kept) {
      if (this.#position - position <= returnedBytesMax && nowMs - atMs < keptMs) return;
      this.#kept.delete(name);
    }
    this.#ring = undefined;
    this.#position = 0;
  }
}

function nameOf({ name, bornMs, sequence }: SessionStamp): string {
  return `${bornMs} ${sequence} ${name}`;
}
