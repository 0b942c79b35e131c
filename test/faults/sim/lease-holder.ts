import type { Address } from "../../../src/address/address.ts";
import type { LoginOptions } from "../../../src/client/client-options.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { assert } from "../../../src/lib/assert.ts";
import { type Bytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, type ByteWriter } from "../../../src/lib/codec.ts";
import type { ClientEnd } from "../../../src/rpc/client-end.ts";
import { method } from "../../../src/rpc/method.ts";
import { decodeAnswerHead } from "../../../src/rpc/reply.ts";
import { encodeRequestHead, mayForward } from "../../../src/rpc/request.ts";
import { renewCommand } from "../../../src/wire/command.ts";
import { statusOf } from "../../../src/wire/result-status.ts";
import type { TxnOperation } from "../../../src/wire/transaction/transaction.ts";
import {
  bytesOf,
  commandOf,
  grant,
  head,
  leaseId,
  put,
  renewedIn,
} from "../../support/state/timed-replica.ts";
import type { LifetimeChecker } from "./lifetime-checker.ts";
import { endsWithLogin } from "./sim-logins.ts";
import type { SimNet } from "./sim-net.ts";
import { SimProcess } from "./sim-process.ts";
import type { Timeline } from "./timeline.ts";

/** All keys of holders begin with this. */
export const timedPrefix = "timed/";
/** The time to live of the lease and the key that `leaveBehind` makes, in ms. */
export const lastTtlMs = 100;
const callMsMax = 1_000;

export interface HolderWorld {
  readonly timeline: Timeline;
  readonly net: SimNet;
  /** Empty in a world without users. */
  readonly login: LoginOptions;
  readonly addresses: readonly Address[];
  readonly checker: LifetimeChecker;
  /** The rate of the fastest clock of a server. */
  readonly rateMax: number;
  /** How much longer a call may take because all disks are slow, in ms. */
  readonly slownessMs: number;
}

/**
 * A client that grants, renews, revokes and forgets leases, and writes keys with leases and times to live. It sends each
 * command once, to any member, and tells the checker how long it relies on each lease.
 */
export class LeaseHolder {
  /** 1 until the last call after `stop` has ended. */
  active = 0;
  readonly #world: HolderWorld;
  readonly #prng: Prng;
  readonly #process: SimProcess;
  readonly #ends: readonly ClientEnd[];
  #at = 0;
  /** The leases that it renews. */
  readonly #held = new Map<string, { readonly ttlMs: number; renewals: number }>();
  #lastId: number;
  #isStopped = false;

  constructor(world: HolderWorld, place: number, prng: Prng) {
    const name = `holder${place + 1}`;
    this.#world = world;
    this.#prng = prng;
    this.#lastId = (place + 1) * 0x1_0000;
    this.#process = new SimProcess(world.timeline, { name });
    const env = { clock: this.#process, net: world.net.of(this.#process, name) };
    this.#ends = endsWithLogin(env, world.addresses, world.login);
  }

  start(): void {
    this.active = 1;
    this.#begin(async () => {
      while (!this.#isStopped) {
        await this.#act();
        await this.#sleep(this.#prng.int(0, 250));
      }
      this.active = 0;
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Makes a lease and a key that soon end by themselves. The list gets their names when they are made. */
  leaveBehind(): string[] {
    const names: string[] = [];
    this.#begin(async () => {
      const key = `${timedPrefix}last`;
      const command = () =>
        commandOf([grant(leaseId(++this.#lastId), lastTtlMs), put(key, { expiry: { ttlMs: lastTtlMs } })]);
      while ((await this.#call(command())) === undefined) await this.#sleep(20);
      names.push(leaseId(this.#lastId), key);
    });
    return names;
  }

  #begin(run: () => Promise<void>): void {
    // Only an error inside of an event ends the run at once.
    const fail = (error: unknown) =>
      this.#process.soon(() => {
        throw error;
      });
    this.#process.soon(() => void run().catch(fail));
  }

  async #act(): Promise<unknown> {
    const prng = this.#prng;
    const dice = prng.int(1, 12);
    if (dice === 1 || this.#held.size === 0) return this.#grant();
    if (dice <= 6) return this.#renew();
    const lease = prng.pick([...this.#held.keys()]);
    if (dice === 7) return this.#call(bytesOf({ type: "delete", ...head, key: toUtf8(this.#key()) }));
    if (dice >= 9) return this.#call(commandOf([this.#put(prng.pick([undefined, "keep", lease]))]));
    return prng.chance(1, 2) ? this.#held.delete(lease) : this.#call(commandOf([{ type: "revoke", lease }]));
  }

  async #grant(): Promise<void> {
    const [id, ttlMs, sentMs] = [
      leaseId(++this.#lastId),
      this.#prng.pick([200, 700, 2_000, 60_000]),
      this.#process.nowMs,
    ];
    if ((await this.#call(commandOf([grant(id, ttlMs), this.#put(id)]))) === undefined) return;
    this.#held.set(id, { ttlMs, renewals: 0 });
    this.#rely(id, sentMs);
  }

  async #renew(): Promise<void> {
    const [ids, sentMs] = [[...this.#held.keys()], this.#process.nowMs];
    const payload = await this.#call(renewCommand(ids));
    if (payload === undefined) return;
    const times = renewedIn(payload);
    for (const [at, id] of ids.entries()) {
      const lease = this.#held.get(id)!;
      if (times[at] === 0) this.#held.delete(id);
      else {
        assert(times[at] === lease.ttlMs, "a holder gets the answer to its own renewal");
        lease.renewals++;
        this.#rely(id, sentMs);
      }
    }
  }

  /** The time counts from the request. Lease time has whole milliseconds, so one may be missing. */
  #rely(id: string, sentMs: number): void {
    const { ttlMs, renewals } = this.#held.get(id)!;
    this.#world.checker.promised(id, renewals, sentMs + (ttlMs - 1) / this.#world.rateMax);
  }

  #key(): string {
    return `${timedPrefix}${this.#prng.int(0, 4)}`;
  }

  #put(lease: string | undefined): TxnOperation {
    const prng = this.#prng;
    const ttl = { ttlMs: prng.pick([10, 300, 1_500, 4_000]) };
    const expiry = lease === undefined ? ttl : prng.pick([undefined, "keep", ttl] as const);
    const value = prng.chance(1, 6) ? undefined : toUtf8(`${prng.u32()}`);
    return put(this.#key(), { value, lease, expiry, returnsPrevious: true });
  }

  /** Returns the payload of a command with the status OK. After any other outcome, the next call goes to the next member. */
  async #call(command: Bytes): Promise<Bytes | undefined> {
    const timeoutMs = callMsMax + this.#world.slownessMs;
    const write = (body: ByteWriter) => {
      encodeRequestHead(body, timeoutMs, mayForward);
      body.raw(command);
    };
    const result = await this.#ends[this.#at]!.call(method.propose, write, timeoutMs);
    if (!result.ok || statusOf(result.body[0]!) !== "OK") {
      this.#at = (this.#at + 1) % this.#ends.length;
      return undefined;
    }
    const reader = new ByteReader(result.body, 1);
    decodeAnswerHead(reader);
    return reader.rest();
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#process.after(ms, resolve));
  }
}
