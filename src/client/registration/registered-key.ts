import { Scope } from "../../env/tasks/scope.ts";
import { type Bytes, equalBytes, fromUtf8 } from "../../lib/bytes.ts";
import type { ByteReader } from "../../lib/codec.ts";
import type { TxnComparison } from "../../wire/transaction/comparison.ts";
import type { Transaction, TxnOperation } from "../../wire/transaction/transaction.ts";
import { shown } from "../arguments/given-options.ts";
import type { CallOptions } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { hasCode, KVError, unchanged, withKey, withoutPromise } from "../kv-error.ts";
import { Leases, newLeaseId } from "../lease/leases.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";
import { isOutage } from "../watch/keep-following.ts";
import { changeOf } from "../writes/change.ts";
import { putOf, readRevision, transactionOf } from "../writes/compound-writes.ts";

const repairMsMin = 1000;
/** The text of an outage varies from attempt to attempt, so a new text with the same code is reported only this often. */
const reportAgainMs = 60_000;

/** The state and the writes of one registration. */
export class RegisteredKey {
  readonly key: Bytes;
  readonly ttlMs: number;
  /**
   * The id never changes: a lease that has ended is granted again. So the key is recognized after a lost answer and in a
   * reverted cluster, and no second lease can leak.
   */
  readonly lease: string;
  /** Closes when the registration is released, or its client is closed. */
  readonly scope: Scope;
  readonly #core: ClientCore;
  readonly #report: (reason: string | undefined) => void;
  /** The last one is the value to write. The others count again if the servers refuse the updates after them. */
  #values: Bytes[];
  /** When the last update has ended. What a check read before then is outdated. */
  #updatedMs = Number.NEGATIVE_INFINITY;
  #confirmedMs = Number.NEGATIVE_INFINITY;
  /** The delay that was last reported, until the key is confirmed. */
  #delay: { readonly code: string; readonly why: string; readonly atMs: number } | undefined;

  constructor(
    core: ClientCore,
    client: Scope,
    key: Bytes,
    value: Bytes,
    ttlMs: number,
    report: (reason: string | undefined) => void,
  ) {
    this.#core = core;
    this.scope = new Scope(client);
    this.key = key;
    this.#values = [value];
    this.ttlMs = ttlMs;
    this.#report = report;
    this.lease = newLeaseId(core);
  }

  get isRegistered(): boolean {
    return (
      !this.scope.isClosed && this.#delay === undefined && this.#nowMs() < this.#confirmedMs + this.ttlMs
    );
  }

  /** Replaces the key, whoever has it. */
  async begin(options: CallOptions): Promise<void> {
    // The checks will read the key. The comparison makes a user who may not do so fail now.
    const transaction = transactionOf(
      [],
      [this.#grant(), this.#put(), nested(transactionOf([this.#hasLease("equal")], []))],
    );
    await this.#core.send("register", changeOf(transaction, true), readRevision, options);
    this.#confirm(true);
  }

  /** Repairs the key if `record`, which was asked for at `askedMs`, is not as it should be. */
  async check(record: ScannedRecord | undefined, isRenewed: boolean, askedMs: number): Promise<void> {
    if (record !== undefined && record.lease !== this.lease) return this.#confirm(false);
    const isOutdated = this.#values.length > 1 || this.#updatedMs >= askedMs;
    const isIntact =
      record !== undefined && isRenewed && (isOutdated || equalBytes(record.value, this.#values[0]!));
    // A reverted cluster refuses the writes of a session that is ahead of it, until one times out and ends that session.
    const timeoutMs = Math.max(repairMsMin, Math.min(this.ttlMs / 2, this.#core.timeoutMs));
    this.#confirm(isIntact || (await this.#write("register", { timeoutMs })));
  }

  async update(value: Bytes, options: CallOptions): Promise<void> {
    const accept = () => this.#values.splice(0, this.#values.indexOf(value));
    this.#values.push(value);
    try {
      const isOwn = await this.#write("update the registration", options);
      accept();
      this.#confirm(isOwn);
    } catch (error) {
      if (!isUnanswered(error) || this.scope.isClosed) {
        this.#values = this.#values.filter((each) => each !== value);
        throw error;
      }
      accept();
      const text = `${withoutPromise(error)}; the registration writes the new value as soon as the cluster answers`;
      throw withKey(new KVError("unknown", error.code, text), this.key);
    } finally {
      this.#updatedMs = this.#nowMs();
    }
  }

  async release(options: CallOptions): Promise<void> {
    this.scope.close();
    await new Leases(this.#core).revoke(this.lease, options);
  }

  delay(code: string, why: string): void {
    const [last, atMs] = [this.#delay, this.#nowMs()];
    const isKnown = last?.code === code && (last.why === why || atMs < last.atMs + reportAgainMs);
    if (isKnown || this.scope.isClosed) return;
    this.#delay = { code, why, atMs };
    this.#report(`The registration of ${shown(fromUtf8(this.key))} is delayed, and will be retried: ${why}`);
  }

  #confirm(isOwn: boolean): void {
    if (!isOwn)
      return this.delay("Taken", "another client has written the key; give each process a key of its own");
    this.#confirmedMs = this.#nowMs();
    if (this.#delay === undefined || this.scope.isClosed) return;
    this.#delay = undefined;
    this.#report(undefined);
  }

  /** Writes the newest value if the key is missing or has this lease, and resolves with whether it did so. */
  async #write(name: string, options: CallOptions): Promise<boolean> {
    const exists = { subject: "created", relation: "greater", keys: this.key, operand: 0 } as const;
    const ifTaken = transactionOf([exists, this.#hasLease("not-equal")], []);
    for (let grants = false; ; grants = !grants) {
      this.#core.checkOpen(name);
      if (this.scope.isClosed)
        throw withKey(unchanged("refused", "Released", name, "it was released; register again"), this.key);
      const ifFalse = grants ? [this.#grant(), this.#put()] : [this.#put()];
      try {
        return await this.#core.send(name, changeOf({ ...ifTaken, ifFalse }), readIsFalse, options);
      } catch (error) {
        // An update and a repair may both find the lease missing, and only the first one can grant it.
        if (!hasCode(error, grants ? "ErrLeaseExists" : "ErrNoLease")) throw error;
      }
    }
  }

  #hasLease(relation: "equal" | "not-equal"): TxnComparison {
    return { subject: "lease", relation, keys: this.key, operand: this.lease };
  }

  #grant(): TxnOperation {
    return { type: "grant", lease: this.lease, ttlMs: this.ttlMs };
  }

  #put(): TxnOperation {
    return putOf(this.key, this.#values.at(-1)!, { lease: this.lease });
  }

  #nowMs(): number {
    return this.scope.clock.monotonicMs();
  }
}

export function isUnanswered(error: unknown): error is KVError {
  return isOutage(error) || (error instanceof KVError && error.outcome === "unknown");
}

function nested(transaction: Transaction): TxnOperation {
  return { type: "transaction", transaction };
}

function readIsFalse(payload: ByteReader): boolean {
  return payload.u8() === 0;
}
