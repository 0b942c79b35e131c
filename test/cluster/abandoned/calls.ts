/** One use of each public call of the client. The test finds the calls in the client's classes, and misses none here. */
import { compare, operations } from "../../../src/client/kv-client.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";

export interface Use {
  /** Makes the object that has the method. Default: the client. */
  readonly of?: (client, given) => unknown;
  /**
   * Gets that object, what the test has prepared, and the options `signal` and `timeoutMs`. A function without the third
   * parameter stands for a call without options. The test loops over a result that is an async iterable.
   */
  readonly run: (object, given, options?) => unknown;
  /** The call waits for the future, and its time limit is only for its start. */
  readonly isEndless?: true;
  /** The code with which an ordinary cluster refuses the call. */
  readonly refusal?: string;
}

const wholeRange = { prefix: "pages/" };
const slowly = (given, value) => given.sleep(given.slowMs).then(() => value);
const afterConflict =
  ({ key, other }, then) =>
  async (tx) => {
    await ((await tx.get(key)) === undefined ? other.put(key, "1") : then?.());
    tx.put(key, "2");
  };
const put = (key) => operations.put(key, "1");

/** Calls that clients and namespaces share. An entry's name is the method, and then any variant. */
const ofKeys = {
  get: (kv, _, options) => kv.get("small", options),
  "get at a revision": (kv, { revision }, options) => kv.get("small", { ...options, revision }),
  getBytes: (kv, _, options) => kv.getBytes("small", options),
  getJson: (kv, _, options) => kv.getJson("small", options),
  getRecord: (kv, _, options) => kv.getRecord("small", options),
  getMany: (kv, _, options) => kv.getMany(["small", "missing"], options),
  getStale: (kv, _, options) => kv.getStale("small", options),
  scan: (kv, _, options) => kv.scan({ ...wholeRange, ...options }),
  "scan with stale": (kv, _, options) => kv.scan({ ...wholeRange, stale: true, ...options }),
  count: (kv, _, options) => kv.count({ ...wholeRange, ...options }),
  "count with stale": (kv, _, options) => kv.count({ ...wholeRange, stale: true, ...options }),
  versions: (kv, _, options) => kv.versions("small", options),
  changes: (kv, _, options) => kv.changes({ ...wholeRange, ...options }),
  put: (kv, { key }, options) => kv.put(key, "1", options),
  "put with a TTL": (kv, { key }, options) => kv.put(key, "1", { ttlMs: 100, ...options }),
  putJson: (kv, { key }, options) => kv.putJson(key, 1, options),
  putIfAbsent: (kv, { key }, options) => kv.putIfAbsent(key, "1", options),
  putIfRevision: (kv, { key }, options) => kv.putIfRevision(key, "1", 0, options),
  compareAndSet: (kv, { key }, options) => kv.compareAndSet(key, undefined, "1", options),
  delete: (kv, { key }, options) => kv.delete(key, options),
  deleteRange: (kv, { key }, options) => kv.deleteRange({ prefix: `${key}/` }, options),
  expire: (kv, { key }, options) => kv.expire(key, 100, options),
  persist: (kv, { key }, options) => kv.persist(key, options),
  increment: (kv, { key }, options) => kv.increment(key, 1, options),
  batch: (kv, { key }, options) => kv.batch([{ type: "put", key, value: "1" }], options),
  rename: (kv, _, options) => kv.rename("small", "small", options),
  update: (kv, { key }, options) => kv.update(key, () => "1", options),
  "update with a slow function": (kv, given, options) =>
    kv.update(given.key, () => slowly(given, "1"), options),
  "update behind another": (kv, given, options) => {
    kv.update(given.key, () => slowly(given, "1")).catch(() => {});
    return kv.update(given.key, () => "2", options);
  },
  "update after a conflict": (kv, { key, other }, options) =>
    kv.update(key, (value) => value ?? other.put(key, "1").then(() => "2"), options),
  modify: (kv, { key }, options) => kv.modify(key, () => "1", options),
  "modify with a slow function": (kv, given, options) =>
    kv.modify(given.key, () => slowly(given, undefined), options),
  modifyBytes: (kv, { key }, options) => kv.modifyBytes(key, () => "1", options),
  updateBytes: (kv, { key }, options) => kv.updateBytes(key, () => "1", options),
  transact: (kv, { key }, options) =>
    kv.transact(async (tx) => {
      const [value, count] = [tx.get("small"), tx.count(wholeRange)];
      for await (const _ of tx.scan(wholeRange)) tx.put(key, `${await value} ${await count}`);
    }, options),
  "transact with a slow modify": (kv, given, options) =>
    kv.transact((tx) => tx.modify(given.key, () => slowly(given, "1")), options),
  transaction: (kv, { key }, options) => kv.transaction(options).then(put(key)).run(),
  watch: { isEndless: true, run: (kv, _, options) => kv.watch({ key: "tick", ...options }) },
  "watch from a revision": {
    isEndless: true,
    run: (kv, { revision }, options) => kv.watch({ key: "tick", from: revision, ...options }),
  },
  follow: { isEndless: true, run: (kv, _, options) => kv.follow({ key: "tick", ...options }) },
  cache: (kv, _, options) => kv.cache({ prefix: "small", ...options }),
  "cache with stale": (kv, _, options) =>
    kv.cache({ prefix: "small", stale: true, onDelay() {}, ...options }),
  lease: (kv, { ttlMs }, options) => kv.lease({ ttlMs, ...options }),
  register: (kv, { key, ttlMs }, options) => kv.register(key, "1", { ttlMs, onDelay() {}, ...options }),
  lock: (kv, { key, ttlMs }, options) => kv.lock(key, { ttlMs, ...options }),
  "lock that is taken": {
    refusal: "Locked",
    run: (kv, { key, ttlMs, slowMs }, options) =>
      kv.lock(key, { ttlMs, waitMs: options.timeoutMs ?? slowMs, ...options }),
    of: (client, { key, hold }) => hold(key).then(() => client),
  },
  withLock: (kv, { key, ttlMs }, options) =>
    kv.withLock(key, (lock) => kv.put(`${key}-data`, "1", { ...options, whileHeld: lock }), {
      ttlMs,
      ...options,
    }),
  elect: (kv, { key, ttlMs }, options) => kv.elect(key, "1", { ttlMs, ...options }),
  leaderOf: (kv, _, options) => kv.leaderOf("election", options),
  observe: { isEndless: true, run: (kv, _, options) => kv.observe("election", options) },
};

const unusedId = "0123456789abcdef";
const refused = (refusal, run) => ({ refusal, run });
const lockOf = (client, { key, ttlMs }) => client.lock(key, { ttlMs });
const disposed = (object) => object[Symbol.asyncDispose]();

/** The revision arrives later, and changes no key of the cache. */
function waitFor(cache, { other, key }, options) {
  void other.put(key, "1");
  return cache.waitFor(cache.revision + 1, options);
}

const classes = {
  KVClient: {
    uses: {
      ...ofKeys,
      "transact with a slow function": (kv, given, options) =>
        kv.transact((tx) => slowly(given).then(() => tx.put(given.key, "1")), options),
      "transact behind another": (kv, given, options) => {
        kv.transact(afterConflict(given, () => slowly(given))).catch(() => {});
        return kv.transact(
          (tx) =>
            tx
              .get(given.key)
              .then(() => given.sleep(15))
              .then(() => tx.put(given.key, "3")),
          options,
        );
      },
      "transact after a conflict": (kv, given, options) => kv.transact(afterConflict(given), options),
      compact: (client, _, options) => client.compact(1, options).catch(unless("ErrRevision")),
      purge: (client, _, options) => client.purge({ revision: 1, ...options }),
      revisionBefore: (client, _, options) => client.revisionBefore(0, options),
      status: (client) => client.status(),
      scrub: (client) => client.scrub(),
      statusFromHere: (client) => client.statusFromHere(),
      scrubOnly: (client) => client.scrubOnly(() => false),
      requestedBackup: (client) => client.requestedBackup(false),
      pageOfKey: (client) => client.pageOfKey(new TextEncoder().encode("small"), 0),
      activity: (client) => client.activity(),
      usage: (client, _, options) => client.usage({ prefix: "small", ...options }),
      upgradeStatus: (client) => client.upgradeStatus(),
      finalizeUpgrade: (client, _, options) => client.finalizeUpgrade(supportedLevel, options),
      allowFormation: (client) => client.allowFormation(),
      members: (client, _, options) => client.members(options),
      changeMembers: refused("ErrMembers", (client, _, options) =>
        client.changeMembers({ remove: [unusedId] }, options),
      ),
      reserveVoter: refused("NoKeyValue", (client) => client.reserveVoter(unusedId, "no URL")),
      transferLeadership: (client, { leaderId }, options) => client.transferLeadership(leaderId, options),
      snapshot: (client) => client.snapshot({ fresh: true }),
      close: (client) => client.close(),
      "Symbol.asyncDispose": disposed,
    },
  },
  Namespace: { of: (client) => client.namespace(""), uses: ofKeys },
  Collection: {
    of: (client) => client.collection(""),
    uses: {
      get: ofKeys.get,
      getMany: ofKeys.getMany,
      watch: ofKeys.watch,
      getEntry: (numbers, _, options) => numbers.getEntry("small", options),
      put: ofKeys.put,
      putIfAbsent: ofKeys.putIfAbsent,
      putIfRevision: ofKeys.putIfRevision,
      "putIfRevision that reads first": (numbers, { key }, options) =>
        numbers.putIfRevision(key, 2 ** 60, 1, options),
      increment: ofKeys.increment,
      update: ofKeys.update,
      modify: ofKeys.modify,
      delete: ofKeys.delete,
      deleteRange: ofKeys.deleteRange,
      count: ofKeys.count,
      scan: ofKeys.scan,
      cache: ofKeys.cache,
      register: ofKeys.register,
    },
  },
  Scan: { uses: { toArray: (client, _, options) => client.scan({ ...wholeRange, ...options }).toArray() } },
  CompleteTransaction: {
    of: (client, { key }) => ({ ready: client.transaction().if(compare.missing(key)).then(put(key)) }),
    uses: { run: ({ ready }, _, options) => ready.run(options), "then by await": ({ ready }) => ready },
  },
  CollectionCache: {
    of: (client) => client.collection("").cache({ prefix: "small", onDelay() {} }),
    uses: { waitFor },
  },
  KeyCache: {
    uses: {
      waitFor: { of: (client) => client.cache({ prefix: "small", onDelay() {} }), run: waitFor },
      "ended through an outage": {
        isEndless: true,
        run: async (client, _, options) => {
          const cache = await client.cache({ prefix: "small", onDelay() {}, ...options });
          return cache.ended;
        },
      },
    },
  },
  Lease: {
    of: (client, { ttlMs }) => client.lease({ ttlMs }),
    uses: { revoke: (lease, _, options) => lease.revoke(options), "Symbol.asyncDispose": disposed },
  },
  Lock: {
    of: lockOf,
    uses: { release: (lock, _, options) => lock.release(options), "Symbol.asyncDispose": disposed },
  },
  Leadership: {
    of: (client, { key, ttlMs }) => client.elect(key, "1", { ttlMs }),
    uses: { proclaim: (leadership, _, options) => leadership.proclaim("2", options) },
  },
  Registration: {
    of: (client, { key, ttlMs }) => client.register(key, "1", { ttlMs, onDelay() {} }),
    uses: {
      update: (me, _, options) => me.update("2", options),
      release: (me, _, options) => me.release(options),
      "Symbol.asyncDispose": disposed,
    },
  },
  Leases: {
    of: (client) => client.leases,
    uses: {
      // The caller owns this lease, also if the call fails.
      grant: (leases, _, options) => leases.grant({ ttlMs: 100, ...options }),
      renew: (leases, _, options) => leases.renew(unusedId, options),
      revoke: (leases, _, options) => leases.revoke(unusedId, options),
      list: (leases, _, options) => leases.list(options),
      keys: (leases, _, options) => leases.keys(options),
      show: (leases, _, options) => leases.show(unusedId, options),
    },
  },
  Users: {
    of: (client) => client.users,
    uses: {
      add: (users, _, options) => users.add("bob", "a secret", options).catch(unless("ErrUsers")),
      setPassword: (users, _, options) => users.setPassword("bob", "a secret", options),
      rotatePassword: refused("ErrUsers", (users, _, options) =>
        users.rotatePassword("nobody", "a secret", options),
      ),
      finishRotation: refused("ErrUsers", (users, _, options) => users.finishRotation("nobody", options)),
      olderPassword: (users) => users.olderPassword("nobody"),
      changeOwnPassword: refused("ErrPermission", (users, _, options) =>
        users.changeOwnPassword("a", "b", options),
      ),
      delete: refused("ErrUsers", (users, _, options) => users.delete("nobody", options)),
      grant: refused("ErrUsers", (users, _, options) => users.grant("nobody", "readers", options)),
      revoke: refused("ErrUsers", (users, _, options) => users.revoke("nobody", "readers", options)),
      list: (users, _, options) => users.list(options),
      show: (users, _, options) => users.show("bob", options),
    },
  },
  Roles: {
    of: (client) => client.roles,
    uses: {
      add: (roles, _, options) => roles.add("readers", options).catch(unless("ErrUsers")),
      delete: refused("ErrUsers", (roles, _, options) => roles.delete("none", options)),
      grant: refused("ErrUsers", (roles, _, options) => roles.grant("none", "read", wholeRange, options)),
      revoke: refused("ErrUsers", (roles, _, options) => roles.revoke("none", "read", wholeRange, options)),
      list: (roles, _, options) => roles.list(options),
      show: (roles, _, options) => roles.show("readers", options),
    },
  },
  Auth: {
    of: (client) => client.auth,
    uses: {
      enable: refused("ErrUsers", (auth, _, options) => auth.enable(options)),
      disable: (auth, _, options) => auth.disable(options),
      revokeTokens: refused("ErrPermission", (auth, _, options) => auth.revokeTokens(options)),
      status: (auth, _, options) => auth.status(options),
      login: (auth, _, options) => auth.login("ada", "a secret", options),
    },
  },
  StandbyControl: {
    of: (client) => client.standby,
    uses: Object.fromEntries(
      ["plan", "promote", "abort", "detach", "verify"].map((name) => [
        name,
        (standby, _, options) => standby[name](options).catch(unless("ErrStandby")),
      ]),
    ),
  },
};

function unless(code: string) {
  return (error) => {
    if (error.code !== code) throw error;
  };
}

/** By names such as "KVClient.scan with stale". */
export const uses: Record<string, Use> = Object.fromEntries(
  Object.entries(classes).flatMap(([owner, { of, uses }]) =>
    Object.entries(uses).map(([name, given]) => {
      const use = typeof given === "function" ? { run: given } : given;
      const prepared = async (client, given) =>
        (of ?? ((each) => each))((await use.of?.(client, given)) ?? client, given);
      return [`${owner}.${name}`, { ...use, of: prepared }];
    }),
  ),
);

const map = "get has entries keys values forEach Symbol.iterator onChange close Symbol.dispose";

/** The methods that return at once and start nothing, and those by which the test loops over a result and leaves it. */
export const otherMethods = {
  KVClient: "namespace collection duplicate announcedMembers tlsProblems isClusterReplaced",
  Namespace: "namespace collection",
  KeyCache: `${map} getRecord records checkReadable inspected`,
  CollectionCache: `${map} getEntry toJSON`,
  Scan: "Symbol.asyncIterator",
  SnapshotStream: "Symbol.asyncIterator close",
  OpenWatch:
    "Symbol.asyncIterator next return close Symbol.dispose requestProgress reopen takePage takeProgress finish stop",
  Registration: "encodedBy",
  CompleteTransaction: "else resultOf",
};
