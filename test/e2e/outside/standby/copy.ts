import { expect } from "bun:test";
import { NodeGrpc } from "../../../../src/env/net/node-grpc.ts";
import { realEnv } from "../../../../src/env/real-env.ts";
import { decode } from "../../../../src/etcd-format/wire/decode.ts";
import { EtcdSource } from "../../../../src/standby/etcd/etcd-source.ts";
import { decodeUserRow } from "../../../../src/wire/users/user-rows.ts";
import { temporaryDirectory } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { textOf } from "../../etcd/clients.ts";

/** Keeps what a feed tells, as a standby would. */
export class Copy {
  keys = new Map();
  leases = new Map();
  users = [{ kind: "meta", isEnabled: false, revision: 0, lastPrincipal: 0, resets: [] }];
  batches = [];
  start;
  current;
  failure;
  /** A path for which all messages of etcd are dropped. */
  muted;
  /** The end of a snapshot waits for it. */
  snapshotsEnd;
  calls = [];
  /** The first revision of each watch of all keys. */
  watchStarts = [];
  /** The last watch. */
  watch;
  /** What the disk is said to have free. */
  freeBytes;
  /** The next batch waits for it. */
  reading;
  /** Sees each batch first. It throws to refuse it, as a standby that halts. */
  admit = (_batch) => {};
  #feed;

  constructor(etcd, settings = {}) {
    const env = realEnv();
    const real = new NodeGrpc(env.clock);
    const connect = (...words) => {
      const channel = real.connect(...words);
      const call = (path, metadata, request, handler) => {
        const name = path.split("/").at(-1);
        this.calls.push(name);
        const created = name === "Watch" ? decode("WatchRequest", request).createRequest : undefined;
        if (created?.rangeEnd.length > 0) this.watchStarts.push(Number(created.startRevision));
        const exchange = channel.call(path, metadata, request, {
          messageBytesMax: handler.messageBytesMax,
          message: (bytes) => {
            if (this.muted === name) return;
            seen.receivedBytes += bytes.length;
            handler.message(bytes);
          },
          ended: async (end) => {
            if (name === "Snapshot") await this.snapshotsEnd;
            handler.ended(end);
          },
        });
        const seen = { receivedBytes: 0 };
        for (const method of ["pause", "resume"]) seen[method] = () => exchange[method]();
        seen.cancel = () => {
          seen.isClosed = true;
          exchange.cancel();
        };
        if (name === "Watch") this.watch = seen;
        return seen;
      };
      return { call, close: () => channel.close() };
    };
    const all = { of: `${etcd.urls}`, kind: "etcd", servers: etcd.servers, tls: etcd.tls, ...settings };
    const own = { ...env, grpc: { connect }, freeDiskBytes: () => this.freeBytes };
    this.source = new EtcdSource(all, own, () => "pw-root", temporaryDirectory());
  }

  async seed() {
    using snapshot = await this.source.snapshot(temporaryDirectory(), () => {});
    this.start = { clusterId: snapshot.clusterId, revision: snapshot.revision, position: snapshot.position };
    this.keys = await this.keysAt(snapshot.revision);
    this.users = snapshot.users.rows;
    this.follow();
    await this.caughtUp();
  }

  follow() {
    const named = (wanted) =>
      new Map(this.users.flatMap((row) => (row.kind === wanted ? [[row.name, row]] : [])));
    const users = () => ({
      meta: this.users.find(({ kind }) => kind === "meta"),
      byName: named("user"),
      roles: named("role"),
    });
    const usersStamp = () => this.start.position.usersStamp;
    const feed = this.source.openFeed({ ...this.start }, { users, usersStamp });
    [this.#feed, this.failure] = [feed, undefined];
    void (async () => {
      for (; ; await this.reading) this.#apply(await feed.next());
    })().catch((error) => {
      feed.close();
      if (this.#feed === feed) this.failure = error;
    });
  }

  stop() {
    this.#feed.close();
    this.#feed = undefined;
  }

  /** Waits until the copy has what etcd had at this call. A feed that cannot reach etcd is opened again. */
  async caughtUp() {
    const sinceMs = performance.now();
    await until("the copy is current", () => {
      if (this.failure?.trouble?.kind === "unreachable") this.follow();
      if (this.failure !== undefined) throw this.failure;
      return this.current?.atMs > sinceMs;
    });
  }

  async isEqual() {
    await this.caughtUp();
    expect(this.keys).toEqual(await this.keysAt((await this.source.describe()).mark));
  }

  async keysAt(revision) {
    const keys = new Map();
    for (let start = new Uint8Array(); start !== undefined;) {
      const { rows, next } = await this.source.page(revision, start);
      for (const { key, record } of rows) keys.set(textOf(key), record);
      start = next;
    }
    return keys;
  }

  count(method) {
    return this.calls.filter((name) => name === method).length;
  }

  user(name) {
    return this.users.find((row) => row.kind === "user" && row.name === name);
  }

  #apply(batch) {
    this.admit(batch);
    this.batches.push({ ...batch, changes: batch.changes.length });
    for (const change of batch.changes) {
      if (change.kind === "revision") expect(change.revision).toBe(++this.start.revision);
      else if (change.kind === "put") this.keys.set(textOf(change.key), change.record);
      else if (change.kind === "delete") this.keys.delete(textOf(change.key));
      else if (change.kind === "forget leases") this.leases.clear();
      else if (change.kind === "users")
        this.users = change.rows.map(({ key, value }) => decodeUserRow(key, value));
      else if (change.ttlMs === 0) this.leases.delete(change.id);
      else this.leases.set(change.id, change.ttlMs);
    }
    this.start.position = batch.position ?? this.start.position;
    this.current = batch.current ?? this.current;
  }

  [Symbol.dispose]() {
    this.source.close();
  }
}
