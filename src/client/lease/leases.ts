import { type Bytes, copyBytes } from "../../lib/bytes.ts";
import type { ByteReader } from "../../lib/codec.ts";
import { leaseIdAt } from "../../wire/lease/lease-id.ts";
import { decodeLeasePage, type ListedLease, leaseKeysRead, leasesRead } from "../../wire/lease/lease-read.ts";
import { checkTtl, type GivenLease, leaseIdOf } from "../arguments/given-lifetime.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import type { CallOptions } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { hasCode } from "../kv-error.ts";
import { RangeReads } from "../reads/range-reads.ts";
import { readRecords } from "../reads/scanned-record.ts";
import { changeOf } from "../writes/change.ts";
import { readRevision, transactionOf } from "../writes/compound-writes.ts";
import { renew } from "./renewals.ts";

export interface LeaseOptions extends CallOptions {
  /** The lease expires when nobody has renewed it for this time, in ms: from 10 ms to 10 years. */
  readonly ttlMs: number;
}

export interface GrantOptions extends LeaseOptions {
  /** The id of the new lease: 16 hexadecimal digits. Default: a random one. */
  readonly id?: string | undefined;
}

/**
 * Low-level calls for any lease in the cluster, without automatic renewal. Each call rejects with a KVError when the
 * servers do not answer.
 */
export class Leases {
  readonly #core: ClientCore;
  readonly #ranges: RangeReads;

  /** @internal */
  constructor(core: ClientCore) {
    this.#core = core;
    this.#ranges = new RangeReads(core);
  }

  /**
   * Creates a lease, and returns its id. The caller must renew it; for automatic renewal, use `client.lease()`. Rejects
   * with `ErrLeaseExists` if the given id is in use.
   */
  async grant(options: GrantOptions): Promise<string> {
    checkOptions("grant the lease", options, optionsOf.grant);
    const ttlMs = checkTtl(options?.ttlMs);
    const lease = options.id === undefined ? newLeaseId(this.#core) : leaseIdOf(options.id);
    const change = changeOf(transactionOf([], [{ type: "grant", lease, ttlMs }]), true);
    await this.#core.send("grant the lease", change, readRevision, options);
    return lease;
  }

  /** Renews a lease once. Returns its full TTL in ms, or undefined if the lease does not exist. */
  async renew(lease: GivenLease, options: CallOptions = {}): Promise<number | undefined> {
    checkOptions("renew the lease", options, optionsOf.call);
    const [ttlMs] = (await renew(this.#core, [leaseIdOf(lease)], options)).ttlsMs;
    return ttlMs === 0 ? undefined : ttlMs;
  }

  /** Ends a lease, and deletes its keys atomically. Resolves with false when the lease does not exist. */
  async revoke(lease: GivenLease, options: CallOptions = {}): Promise<boolean> {
    checkOptions("revoke the lease", options, optionsOf.write);
    const change = changeOf(transactionOf([], [{ type: "revoke", lease: leaseIdOf(lease) }]), true);
    try {
      await this.#core.send("revoke the lease", change, readRevision, options);
      return true;
    } catch (error) {
      if (hasCode(error, "ErrNoLease")) return false;
      throw error;
    }
  }

  /** Yields all leases in the order of their ids. A lease that begins or ends during the loop may be left out. */
  async *list(options: CallOptions = {}): AsyncGenerator<ListedLease, undefined> {
    checkOptions("list the leases", options, optionsOf.call);
    for await (const page of this.#ranges.pagesOf(
      { name: "list the leases", decode: readLeases },
      leasesRead(),
      options,
    ))
      yield* page.rows;
  }

  /** Yields the keys that have a lease, in the order of the leases. It needs the right to read all keys. */
  async *keys(options: CallOptions = {}): AsyncGenerator<Bytes, undefined> {
    const name = "list the keys with leases";
    checkOptions(name, options, optionsOf.call);
    for await (const page of this.#ranges.pagesOf({ name, decode: readKeys }, leaseKeysRead(), options))
      for (const { key } of page.rows) yield key;
  }

  /** Returns the remaining time and the keys of a lease, or undefined when the lease does not exist. */
  async show(
    lease: GivenLease,
    options: CallOptions = {},
  ): Promise<(ListedLease & { readonly keys: readonly Bytes[] }) | undefined> {
    const [id, name] = [leaseIdOf(lease), "show the lease"];
    checkOptions(name, options, optionsOf.call);
    const keys: Bytes[] = [];
    for await (const page of this.#ranges.pagesOf({ name, decode: readKeys }, leaseKeysRead(id), options))
      for (const { key } of page.rows) keys.push(key);
    for await (const page of this.#ranges.pagesOf({ name, decode: readLeases }, leasesRead(id), options))
      for (const status of page.rows) if (status.id === id) return { ...status, keyCount: keys.length, keys };
    return undefined;
  }
}

function readKeys(payload: ByteReader) {
  return readRecords(payload, "keys");
}

function readLeases(payload: ByteReader) {
  const { leases, next } = decodeLeasePage(payload);
  return { revision: 0, rows: leases, count: leases.length, next: next && copyBytes(next) };
}

/** Its random bits are the FNV-1a hash of a random name. Simulations replace `newName` to get repeatable ids. */
export function newLeaseId({ newName, env }: ClientCore): string {
  let hash = 0xcbf29ce484222325n;
  for (const character of newName())
    hash = BigInt.asUintN(64, (hash ^ BigInt(character.charCodeAt(0))) * 0x100000001b3n);
  return leaseIdAt(env.clock.wallMs(), hash).toString(16);
}
