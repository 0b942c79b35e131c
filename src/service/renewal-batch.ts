import type { Result } from "../kv/result.ts";
import { assert } from "../lib/assert.ts";
import { type Bytes, copyBytes } from "../lib/bytes.ts";
import { ByteReader, ByteWriter } from "../lib/codec.ts";
import { joinedRenewCommand } from "../wire/command.ts";
import { nobody } from "../wire/command-head.ts";
import { acceptsUndecided, type Renewal, undecidedTtlMs } from "../wire/commands/renew.ts";
import { leaseIdBytes } from "../wire/lease/lease-id.ts";
import type { Status } from "../wire/result-status.ts";
import { renewalsMax } from "../wire/state-limits.ts";
import type { Caller, Proposer } from "./caller.ts";

interface RenewalRequest extends Renewal {
  /** Undefined once the request is answered. */
  caller: Caller | undefined;
  readonly mayBeUndecided: boolean;
  /** The times to live in an answer that was given before the entry was applied. */
  early?: readonly (number | undefined)[];
}

/** Merges several lease renewal requests into one log entry, and splits the entry's result among the requests. */
export class RenewalBatch implements Proposer {
  /** The longest timeout among the requests in this batch, in ms. */
  remainingMs = 0;
  readonly #requests: RenewalRequest[] = [];
  readonly #answered: () => void;
  #idBytes = 0;

  /** `answered` is called once for each request. */
  constructor(answered: () => void) {
    this.#answered = answered;
  }

  hasRoomFor(ids: Bytes): boolean {
    return this.#idBytes + ids.length <= renewalsMax * leaseIdBytes;
  }

  add(caller: Caller, { principal, ids }: Renewal): void {
    this.#requests.push({
      caller,
      principal: caller.login?.principal ?? nobody.principal,
      ids: copyBytes(ids),
      mayBeUndecided: principal === acceptsUndecided,
    });
    this.#idBytes += ids.length;
    this.remainingMs = Math.max(this.remainingMs, caller.remainingMs);
  }

  /** Encodes one `renew` command that renews the leases of all requests in this batch. */
  command(): Bytes {
    return joinedRenewCommand(this.#requests);
  }

  /**
   * Answers renewals before their entry is applied. `ttlOf` predicts a lease's new TTL. A request is answered if all its
   * TTLs can be predicted, or if it accepts undecided ones.
   */
  answerEarly(revision: number, ttlOf: (lease: string, principal: number) => number | undefined): void {
    for (const request of this.#requests) {
      const ttlsMs: (number | undefined)[] = [];
      for (const ids = new ByteReader(request.ids); ids.remaining > 0;)
        ttlsMs.push(ttlOf(ids.id(), request.principal));
      if (!request.mayBeUndecided && ttlsMs.includes(undefined)) continue;
      request.early = ttlsMs;
      const payload = new ByteWriter();
      for (const ttlMs of ttlsMs) payload.varint(ttlMs ?? undecidedTtlMs);
      this.#takeCaller(request)?.done({ status: "OK", revision, payload: payload.copy() });
    }
  }

  done({ status, revision, payload }: Result): void {
    const reader = new ByteReader(payload);
    for (const request of this.#requests) {
      const start = reader.offset;
      for (let at = 0; at < request.ids.length / leaseIdBytes; at++) {
        const ttlMs = reader.varint();
        assert((request.early?.[at] ?? ttlMs) === ttlMs, "a renewal is applied as it was answered");
      }
      this.#takeCaller(request)?.done({ status, revision, payload: payload.subarray(start, reader.offset) });
    }
  }

  refused(status: Status, text: string): void {
    for (const request of this.#requests) this.#takeCaller(request)?.refused(status, text);
  }

  unknown(text: string): void {
    for (const request of this.#requests) this.#takeCaller(request)?.unknown(text);
  }

  #takeCaller(request: RenewalRequest): Caller | undefined {
    const { caller } = request;
    request.caller = undefined;
    if (caller !== undefined) this.#answered();
    return caller;
  }
}
