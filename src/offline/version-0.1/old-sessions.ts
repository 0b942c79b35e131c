/**
 * The sessions of version 0.1, as far as they decide whether a command of the log takes effect. A log also holds retries
 * and refused commands, and a replay must skip exactly those that the cluster has skipped.
 *
 *     session = version u8 (1), bornMs, activeMs, activeIndex, last, first: varints, then the results of first .. last
 */

import type { Bytes } from "../../lib/bytes.ts";
import { ByteReader, DecodeError } from "../../lib/codec.ts";
import type { SessionStamp } from "../../wire/command-head.ts";

// The limits of version 0.1. They must not follow those of the present state machine.
const lifeMs = 600_000;
const sessionsMax = 65_536;
const resultsMax = 256;

interface Session {
  readonly bornMs: number;
  activeMs: number;
  /** The sequence number of the last command that took effect. */
  last: number;
  /** The sequence number of the first result that the client has not acknowledged. */
  first: number;
}

export class OldSessions {
  /** By name, the least recently used first. */
  readonly #sessions = new Map<string, Session>();
  /** A session that was born at this time or earlier may have been evicted, so it cannot be opened. */
  #bornFloorMs: number;

  constructor(bornFloorMs: number, records: Iterable<readonly [name: string, record: Bytes]>) {
    this.#bornFloorMs = bornFloorMs;
    const stored = Array.from(records, ([name, record]) => ({ name, ...decode(record) }));
    for (const session of stored.sort((a, b) => a.activeIndex - b.activeIndex))
      this.#sessions.set(session.name, session);
  }

  /** Returns whether the command takes effect at the time `clockMs`. If so, counts it in its session. */
  take({ name, sequence, acknowledged, bornMs }: SessionStamp, clockMs: number): boolean {
    let session = this.#sessions.get(name);
    if (session === undefined || isExpired(session, clockMs)) {
      if (bornMs <= this.#bornFloorMs || clockMs - bornMs > lifeMs || sequence !== 1) return false;
      this.#sessions.delete(name);
      this.#makeRoom(clockMs);
      session = { bornMs, activeMs: clockMs, last: 0, first: 1 };
    } else {
      const keptResults = session.last - Math.max(acknowledged, session.first - 1);
      if (session.bornMs !== bornMs || sequence !== session.last + 1 || keptResults >= resultsMax)
        return false;
      this.#sessions.delete(name);
    }
    session.last = sequence;
    session.first = Math.max(session.first, acknowledged + 1);
    session.activeMs = Math.max(clockMs, bornMs);
    this.#sessions.set(name, session);
    return true;
  }

  #makeRoom(clockMs: number): void {
    for (const [name, session] of this.#sessions) {
      if (!isExpired(session, clockMs)) {
        if (this.#sessions.size < sessionsMax) return;
        this.#bornFloorMs = Math.max(this.#bornFloorMs, session.bornMs);
      }
      this.#sessions.delete(name);
    }
  }
}

function isExpired({ activeMs }: Session, clockMs: number): boolean {
  return clockMs - activeMs > lifeMs;
}

function decode(record: Bytes): Session & { readonly activeIndex: number } {
  const reader = new ByteReader(record);
  const version = reader.u8();
  if (version !== 1) throw new DecodeError(`a session has version ${version}, wanted 1`);
  return {
    bornMs: reader.varint(),
    activeMs: reader.varint(),
    activeIndex: reader.varint(),
    last: reader.varint(),
    first: reader.varint(),
  };
}
