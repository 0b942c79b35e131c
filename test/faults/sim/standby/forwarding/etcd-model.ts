/** etcd as one server that loses nothing in a crash. test/e2e/outside/standby checks the same behaviour with the real one. */

import { code, EtcdError, errors } from "../../../../../src/etcd-format/errors.ts";
import { BoltWriter } from "../../../../../src/etcd-format/snapshot/bolt-writer.ts";
import { leaseOf } from "../../../../../src/etcd-format/translation.ts";
import { decode } from "../../../../../src/etcd-format/wire/decode.ts";
import { encode } from "../../../../../src/etcd-format/wire/encode.ts";
import { compareBytes, fromUtf8 } from "../../../../../src/lib/bytes.ts";
import { methodsByPath } from "../../../../../src/protocols/etcd/methods.ts";
import { alarmAction, corruptAlarm, spaceAlarm } from "../../../../../src/standby/etcd/alarm-list.ts";
import { recordOf } from "../../../../../src/standby/etcd/revisions.ts";
import { SimProcess } from "../../sim-process.ts";
import type { Sites } from "../sites.ts";
import { EtcdAccounts } from "./etcd-accounts.ts";
import { EtcdAlarms, etcdMemberId } from "./etcd-alarms.ts";
import { type Responder, serveGrpc } from "./sim-grpc.ts";

const methods = new Map(
  [...methodsByPath]
    .filter(([path]) => path.startsWith("/etcdserverpb."))
    .map(([path, method]) => [path.split("/").at(-1), method]),
);
const writes = ["Put", "DeleteRange", "Txn", "Compact", "LeaseGrant", "LeaseRevoke"];

export class EtcdModel {
  readonly name = "etcd";
  readonly address = { host: this.name, port: 2379 };
  readonly alarms = new EtcdAlarms(() => this.clusterMinor < 6);
  readonly fences = this.alarms.corrupt;
  revision = 1;
  compacted = 0;
  /** Whether the next put exceeds the quota. */
  isFull = false;
  /** Whether an operator has broken the fence, so that etcd may take writes beside the new primary. */
  isDisarmed = false;
  /** The version of this member, and the minor version of its cluster. */
  version = "3.6.0";
  clusterMinor = 6;
  /** What Status tells of the database. A standby chooses by them whether a backlog comes from a watch or a snapshot. */
  sizes = { dbSize: 0, dbSizeInUse: 0 };
  /** For so long, a call may wait before it has its effect, and an event before it is sent. */
  delayMsMax = 1;
  process: SimProcess | undefined;
  readonly #world: Sites;
  readonly #accounts = new EtcdAccounts();
  readonly #keys = new Map();
  readonly #events = [];
  readonly #leases = new Map<bigint, { TTL: number; deadlineMs: number }>();
  #watches = [];
  /** The events of the call that is being applied. */
  #made = [];
  #index = 1;
  #term = 0;

  constructor(world: Sites) {
    this.#world = world;
  }

  runVersion(minor: number): void {
    [this.version, this.clusterMinor] = [`3.${minor}.0`, minor];
  }

  changeUsers(change: (accounts: EtcdAccounts) => void): void {
    change(this.#accounts);
    this.#accounts.revision++;
    this.#index++;
  }

  start(): void {
    if (this.process !== undefined) return;
    const { timeline, net } = this.#world;
    const process = new SimProcess(timeline, { name: this.name });
    [this.process, this.#watches] = [process, []];
    this.#term++;
    this.alarms.restore();
    for (const id of this.#leases.keys()) this.#renew(id);
    serveGrpc(net.of(process, this.name), this.address, (...call) => this.#later(() => this.#serve(...call)));
    const expire = () => {
      for (const [ID, { deadlineMs }] of this.#leases)
        if (deadlineMs <= timeline.nowMs && !this.alarms.isFenced) this.apply("LeaseRevoke", { ID });
      process.after(100, expire);
    };
    process.soon(expire);
  }

  crash(): void {
    this.process.die();
    this.#world.net.died(this.process, this.name, this.#world.prng.pick(["reset", "silent"]));
    this.process = undefined;
  }

  #later(run: () => void): void {
    const { prng } = this.#world;
    this.process.after(((prng.chance(1, 10) ? this.delayMsMax : 1) * prng.int(0, 100)) / 100, run);
  }

  #serve(method: string, bytes: Buffer, to: Responder): void {
    const { input, output } = methods.get(method);
    const send = (response) =>
      to.send(encode(output, { header: { clusterId: 7, revision: this.revision }, ...response }));
    try {
      const request = decode(input, bytes);
      if (method === "Watch") return this.#watch(Number(request.createRequest.startRevision), send, to);
      const response = this.apply(method, request);
      if (response === undefined) return;
      send(response);
      to.end(code.ok, "");
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      to.end(error.code, error.message);
    }
  }

  /** Throws the error that a client would get. */
  apply(method: string, request) {
    if (!writes.includes(method)) return this[method](request);
    const { lineage, sites } = this.#world;
    this.#index++;
    this.alarms.admit(method);
    const response = this[method](request);
    const isReplaced = sites[0].record?.role === "primary";
    if (isReplaced && !this.isDisarmed && !lineage.wasForced)
      this.#world.fail("only one cluster takes writes, not also etcd");
    const made = this.#made.splice(0);
    if (made.length === 0) return response;
    this.#events.push(...made);
    this.revision++;
    if (!isReplaced)
      lineage.made(
        this.revision,
        made.map(({ type, kv }) => [fromUtf8(kv.key), type === 0 ? recordOf(kv) : undefined]),
      );
    this.#later(() => this.#tellWatches());
    if (method !== "Put" || !this.isFull) return response;
    // etcd applies the put that exceeds its quota, and still answers with an error.
    this.Alarm({ action: alarmAction.activate, memberID: etcdMemberId, alarm: spaceAlarm });
    throw errors.noSpace;
  }

  #watch(from: number, send, to: Responder): void {
    send({ created: true });
    this.#watches.push({ from, send, to });
    this.#later(() => this.#tellWatches());
  }

  #tellWatches(): void {
    this.#watches = this.#watches.filter((watch) => {
      if (watch.from < this.compacted)
        return void watch.send({ canceled: true, compactRevision: this.compacted });
      const events = this.#events.slice(
        this.#events.findLastIndex(({ kv }) => kv.modRevision < watch.from) + 1,
      );
      if (events.length > 0) watch.send({ events });
      watch.from = Math.max(watch.from, this.revision + 1);
      return watch.to.isOpen;
    });
  }

  #renew(id: bigint): void {
    const lease = this.#leases.get(id);
    lease.deadlineMs = this.#world.nowMs + 1000 * lease.TTL;
  }

  #keysAt(revision: number) {
    const keys = new Map();
    for (const { type, kv } of this.#events.filter((event) => event.kv.modRevision <= revision))
      if (type === 0) keys.set(fromUtf8(kv.key), kv);
      else keys.delete(fromUtf8(kv.key));
    return keys;
  }

  // ---- etcd's methods. A range is one key, or all from one on. A comparison asks whether a key is absent. ----

  Range({ key, rangeEnd, revision, limit, countOnly }) {
    if (revision > this.revision) throw errors.futureRevision;
    if (revision > 0 && revision < this.compacted) throw errors.compacted;
    if (countOnly) return {};
    const all = [...(revision > 0 ? this.#keysAt(Number(revision)) : this.#keys).values()]
      .filter((kv) =>
        rangeEnd.length > 0 ? compareBytes(kv.key, key) >= 0 : compareBytes(kv.key, key) === 0,
      )
      .sort((a, b) => compareBytes(a.key, b.key));
    const kvs = all.slice(0, Number(limit) || undefined);
    return { kvs, more: kvs.length < all.length, count: all.length };
  }

  Put({ key, value, lease }) {
    if (lease !== 0n && !this.#leases.has(lease)) throw errors.leaseNotFound;
    const modRevision = this.revision + 1;
    const { createRevision = modRevision, version = 0 } = this.#keys.get(fromUtf8(key)) ?? {};
    const kv = { key, value, lease, createRevision, modRevision, version: version + 1 };
    this.#keys.set(fromUtf8(key), kv);
    this.#made.push({ type: 0, kv });
    return {};
  }

  DeleteRange({ key }) {
    if (!this.#keys.delete(fromUtf8(key))) return {};
    this.#made.push({ type: 1, kv: { key, modRevision: this.revision + 1 } });
    return { deleted: 1 };
  }

  Txn({ compare, success }) {
    if (compare.some(({ key }) => this.#keys.has(fromUtf8(key)))) return {};
    return {
      succeeded: true,
      responses: success.map(({ requestPut }) => ({ responsePut: this.Put(requestPut) })),
    };
  }

  Compact({ revision }) {
    this.compacted = Math.max(this.compacted, Number(revision));
    return {};
  }

  LeaseGrant({ ID, TTL }) {
    this.#leases.set(ID, { TTL: Number(TTL), deadlineMs: 0 });
    this.#renew(ID);
    return { ID, TTL };
  }

  LeaseRevoke({ ID }) {
    if (!this.#leases.delete(ID)) throw errors.leaseNotFound;
    for (const kv of [...this.#keys.values()]) if (kv.lease === ID) this.DeleteRange(kv);
    return {};
  }

  /** For a lease whose time has run out, etcd waits for the revocation, which a fence prevents. */
  LeaseKeepAlive({ ID }) {
    const lease = this.#leases.get(ID);
    if (lease === undefined) return { ID };
    if (lease.deadlineMs <= this.#world.nowMs) return this.alarms.isFenced ? undefined : { ID };
    this.#renew(ID);
    return { ID, TTL: lease.TTL };
  }

  /** etcd cuts off the fraction of a second. Under a fence, the number goes on falling below 0. */
  LeaseTimeToLive({ ID }) {
    const lease = this.#leases.get(ID);
    if (lease === undefined) return { ID, TTL: -1 };
    return {
      ID,
      TTL: BigInt(Math.trunc((lease.deadlineMs - this.#world.nowMs) / 1000)),
      grantedTTL: lease.TTL,
    };
  }

  LeaseLeases() {
    return { leases: Array.from(this.#leases.keys(), (ID) => ({ ID })) };
  }

  AuthStatus() {
    if (this.clusterMinor < 5) this.#world.fail("no call makes a member of etcd 3.4 panic, not AuthStatus");
    this.#index++;
    return { enabled: this.#accounts.isEnabled, authRevision: this.#accounts.revision };
  }

  UserList() {
    this.#index++;
    return { users: [...this.#accounts.users.keys()] };
  }

  RoleList() {
    this.#index++;
    return { roles: [...this.#accounts.roles] };
  }

  Downgrade({ action, version }) {
    if (action !== 0) this.#world.fail("a standby only validates a downgrade");
    if (version === `3.${this.clusterMinor - 1}.0`) return {};
    throw new EtcdError(code.invalidArgument, "etcdserver: invalid downgrade target version");
  }

  Status() {
    const problems = this.alarms.list.map(
      ({ memberID, alarm }) => `memberID:${memberID} alarm:${alarm === spaceAlarm ? "NOSPACE" : "CORRUPT"}`,
    );
    const { version, clusterMinor, sizes } = this;
    const storageVersion = clusterMinor >= 6 ? `3.${clusterMinor}.0` : "";
    const raft = { raftAppliedIndex: this.#index, raftTerm: this.#term };
    return { version, storageVersion, ...sizes, ...raft, errors: problems };
  }

  Alarm({ action, memberID, alarm }) {
    this.#index++;
    if (action === alarmAction.get) return { alarms: this.alarms.list };
    if (action === alarmAction.activate && alarm === corruptAlarm && !this.fences.has(memberID)) {
      const leases = Array.from(this.#leases, ([id, { TTL }]) => ({ id: leaseOf(id), ttlMs: 1000 * TTL }));
      this.#world.lineage.fenced(leaseOf(memberID), this.revision, leases);
    }
    return { alarms: this.alarms.change(action, memberID, alarm) ? [{ memberID, alarm }] : [] };
  }

  Snapshot() {
    let file = Buffer.alloc(0);
    const write = (at, bytes) => {
      file = Buffer.concat([file], Math.max(file.length, at + bytes.length));
      file.set(bytes, at);
    };
    const bolt = new BoltWriter({ write });
    const hex = (number) => Buffer.from(leaseOf(BigInt(number)), "hex");
    const live = new Set([...this.#keysAt(this.compacted).values()]);
    for (const [at, { type, kv }] of this.#events.entries())
      if (kv.modRevision >= this.compacted || live.has(kv))
        bolt.add(
          Buffer.concat([hex(kv.modRevision), Buffer.from("_"), hex(at), Buffer.from(type === 0 ? "" : "t")]),
          encode("KeyValue", type === 0 ? kv : { key: kv.key }),
        );
    bolt.endBucket("key");
    for (const [ID, { TTL }] of [...this.#leases].sort(([a], [b]) => Number(a - b)))
      bolt.add(hex(ID), encode("StoredLease", { ID, TTL }));
    bolt.endBucket("lease");
    if (this.compacted > 0)
      for (const name of ["finishedCompactRev", "scheduledCompactRev"])
        bolt.add(Buffer.from(name), Buffer.concat([hex(this.compacted), Buffer.from("_"), hex(0)]));
    bolt.endBucket("meta");
    this.#accounts.writeTo(bolt);
    bolt.finish();
    return { blob: Buffer.concat([file, Bun.SHA256.hash(file)]) };
  }
}
