import { joinedRenewCommand } from "../kv/command.ts";
import { nobody } from "../kv/command-head.ts";
import type { Renewal } from "../kv/commands/renew.ts";
import { leaseIdBytes } from "../kv/lease/lease-rows.ts";
import type { Result } from "../kv/result.ts";
import type { Status } from "../kv/result-status.ts";
import { renewalsMax } from "../kv/state-limits.ts";
import { type Bytes, copyBytes } from "../lib/bytes.ts";
import { ByteReader } from "../lib/codec.ts";
import type { Caller, Proposer } from "./caller.ts";

/** Merges several lease renewal requests into one log entry, and splits the entry's result among the requests. */
export class RenewalBatch implements Proposer {
  /** The longest timeout among the requests in this batch, in ms. */
  remainingMs = 0;
  readonly #requests: (Renewal & { readonly caller: Caller })[] = [];
  readonly #answered: (requests: number) => void;
  #idBytes = 0;

  /**
   * The callback `answered` runs once, when the batch succeeds or fails. It receives the number of requests in the batch.
   */
  constructor(answered: (requests: number) => void) {
    this.#answered = answered;
  }

  hasRoomFor(ids: Bytes): boolean {
    return this.#idBytes + ids.length <= renewalsMax * leaseIdBytes;
  }

  add(caller: Caller, ids: Bytes): void {
    this.#requests.push({
      caller,
      principal: caller.login?.principal ?? nobody.principal,
      ids: copyBytes(ids),
    });
    this.#idBytes += ids.length;
    this.remainingMs = Math.max(this.remainingMs, caller.remainingMs);
  }

  /** Encodes one `renew` command that renews the leases of all requests in this batch. */
  command(): Bytes {
    return joinedRenewCommand(this.#requests);
  }

  done({ status, revision, payload }: Result): void {
    this.#answered(this.#requests.length);
    const reader = new ByteReader(payload);
    for (const { caller, ids } of this.#requests) {
      const start = reader.offset;
      for (let at = 0; at < ids.length; at += leaseIdBytes) reader.varint();
      caller.done({ status, revision, payload: payload.subarray(start, reader.offset) });
    }
  }

  refused(status: Status, text: string): void {
    this.#answered(this.#requests.length);
    for (const { caller } of this.#requests) caller.refused(status, text);
  }

  unknown(text: string): void {
    this.#answered(this.#requests.length);
    for (const { caller } of this.#requests) caller.unknown(text);
  }
}
