import { type Address, parseAddress } from "../address/address.ts";
import { adminCalls } from "../api/admin-calls.ts";
import type { NodeStatus } from "../api/status.ts";
import { judgeUpgrade, type UpgradeStatus } from "../api/upgrade.ts";
import { processVariables } from "../env/client-env.ts";
import { isBuilt } from "../env/is-built.ts";
import type { Bytes } from "../lib/bytes.ts";
import { recognizeCopies } from "../lib/copies.ts";
import { ClientEnd } from "../rpc/client-end.ts";
import { noId } from "../rpc/hello.ts";
import { method } from "../rpc/method.ts";
import type { CollectionKey, GivenKey } from "./arguments/array-key.ts";
import type { GivenBytes } from "./arguments/given-bytes.ts";
import { checkWhole } from "./arguments/given-numbers.ts";
import { checkAddress, type GivenServers } from "./arguments/given-options.ts";
import { isRange } from "./arguments/given-range.ts";
import { checkedPrefix, type PrefixOptions } from "./arguments/open-prefix.ts";
import { checkOptions, optionsOf } from "./arguments/unknown-options.ts";
import type { CallOptions } from "./call-options.ts";
import { ClientCore } from "./client-core.ts";
import { clientEndsOf } from "./client-ends.ts";
import { attemptTimeoutMs } from "./client-limits.ts";
import type { KVClientOptions } from "./client-options.ts";
import { hasLoginOrTls, optionsWithUrl, parseClientUrl } from "./client-url.ts";
import { clientArgumentsOf } from "./client-variables.ts";
import { type Activity, askActivity } from "./cluster/activity.ts";
import { statusOfAll } from "./cluster/cluster-status.ts";
import {
  listMembers,
  type MemberChange,
  sendMemberChange,
  sendPeerUrlChange,
  sendTransfer,
} from "./cluster/member-calls.ts";
import type { MemberList } from "./cluster/member-list.ts";
import { type PurgeOptions, type PurgeReport, runPurge } from "./cluster/purge.ts";
import { StandbyControl } from "./cluster/standby-control.ts";
import { statusFromHere } from "./cluster/status-from-here.ts";
import { measureUsage, type Usage, type UsageOptions } from "./cluster/usage.ts";
import { Collection, type CollectionOptions } from "./collection/collection.ts";
import type { StandardSchema } from "./collection/schema.ts";
import { traceMethods } from "./diagnostics.ts";
import { KeyClient } from "./key-client.ts";
import { KVError } from "./kv-error.ts";
import { Lease } from "./lease/lease.ts";
import { type LeaseOptions, Leases } from "./lease/leases.ts";
import { OwnLeases } from "./lease/own-leases.ts";
import { Acquisition, type LockOptions } from "./lock/acquisition.ts";
import { Leadership, type Lock } from "./lock/lock.ts";
import { LockQueue, type QueueClient } from "./lock/lock-queue.ts";
import { SpareKeys } from "./lock/spare-keys.ts";
import { runWithLock } from "./lock/with-lock.ts";
import { type KeySpace, Namespace } from "./namespace.ts";
import { checkListener } from "./notify.ts";
import { RangeReads } from "./reads/range-reads.ts";
import type { RowPage, ScannedRecord } from "./reads/scanned-record.ts";
import { SnapshotStream } from "./reads/snapshot-stream.ts";
import { type RegisterOptions, Registration } from "./registration/registration.ts";
import { Registrations } from "./registration/registrations.ts";
import { CommitQueues } from "./transact/commit-queues.ts";
import {
  TransactCall,
  type TransactContext,
  type TransactFunction,
  type TransactOptions,
} from "./transact/transact-call.ts";
import { Auth } from "./users/client-auth.ts";
import { Roles } from "./users/client-roles.ts";
import { Users } from "./users/client-users.ts";
import { ClientWatches } from "./watch/client-watches.ts";
import { type FollowUpdate, follow } from "./watch/follow.ts";
import { type CacheOptions, KeyCache } from "./watch/key-cache.ts";
import type { Watch } from "./watch/open-watch.ts";
import type { FollowOptions, WatchOptions } from "./watch/watch-options.ts";
import { valueBytes } from "./writes/compound-writes.ts";
import { Jitter } from "./writes/jitter.ts";

export interface SnapshotOptions {
  /**
   * If true, the snapshot contains everything that the node had applied when the request arrived. So a snapshot of the
   * leader contains every write that was acknowledged before the call. If false, the snapshot contains only what the node
   * has already made durable in its store. Default: false.
   */
  readonly fresh?: boolean;
  /** The address of the node that sends the snapshot. It need not be a member. Default: the leader. */
  readonly from?: Address;
}

/**
 * Makes a client of a cluster. `servers` is a URL from `kvraft user add --url`, which has the login and the CA too, a URL
 * such as `kvraft://db1:5001,db2:5001`, a list such as `["db1:5001", "db2:5001"]`, or the connections that `getClientEnds`
 * or `clientEndsOf` has made. Closing the client closes these connections. Instead of one that belongs to another client,
 * the client makes its own. Throws TypeError when an argument is not valid.
 */
export function makeKVClient(
  servers: GivenServers | readonly ClientEnd[],
  options: KVClientOptions = {},
): KVClient {
  if (typeof servers === "string" && hasLoginOrTls(servers)) {
    const url = parseClientUrl(servers);
    return makeKVClient(url.servers, optionsWithUrl(url, options));
  }
  return new KVClient(areAddresses(servers) ? clientEndsOf(servers, options.env) : servers, options);
}

/**
 * Makes a client from the command line's environment variables. `options` override them. No configuration file is read.
 * Throws a KvraftError when a variable or its file is not valid.
 *
 * - KVRAFT_URL, from `kvraft user add --url`, in place of the variables for the servers, the login and the CA.
 * - KVRAFT_ENDPOINTS. Default: 127.0.0.1:5001 to 5003, where `kvraft dev` listens.
 * - KVRAFT_USER, with KVRAFT_PASSWORD or KVRAFT_PASSWORD_FILE.
 * - KVRAFT_CACERT, KVRAFT_CERT, KVRAFT_KEY_FILE and KVRAFT_INSECURE_SKIP_VERIFY, each of which enables TLS.
 */
export function makeKVClientFromEnv(options: KVClientOptions = {}): KVClient {
  if (typeof options !== "object" || options === null || Array.isArray(options))
    throw new TypeError(
      "Cannot make a client from the environment: expected an options object; to name the servers, use makeKVClient",
    );
  return makeKVClient(...clientArgumentsOf(processVariables(), options));
}

function areAddresses(servers: GivenServers | readonly ClientEnd[]): servers is GivenServers {
  return (
    typeof servers === "string" ||
    (Array.isArray(servers) && !servers.some((each) => each instanceof ClientEnd))
  );
}

/**
 * A client of one cluster. It finds the leader, follows the leadership when it moves, and repeats a request until the
 * request succeeds or its time is up.
 *
 * - A read is linearizable: it sees every write that was acknowledged before the read began. Only `getStale` and
 *   reads with the option `stale` may miss the newest writes.
 * - Retries never duplicate a write: it was applied exactly once if it resolves, and at most once if it rejects. Writes
 *   are applied in the order of the calls.
 * - A call that fails rejects with a KVError. Its `outcome` says whether the call may have changed anything.
 * - A call with an argument that is not valid rejects with a TypeError, and nothing is sent.
 *
 * Keys and values are byte strings. Text is stored as UTF-8. The application may change a buffer as soon as the call has
 * returned its promise. Any number of calls may be in flight at the same time.
 *
 * The client belongs to the cluster with the id `clusterId`, or else to the cluster of the first server that answers.
 * It refuses servers of any other cluster, even when they listen at the address of a member.
 */
export class KVClient extends KeyClient implements KeySpace {
  /** Low-level lease calls: grant, renew, revoke and list. For a lease that is renewed automatically, use `lease()`. */
  readonly leases: Leases;
  /** Adds, changes and lists users. */
  readonly users: Users;
  /** Adds, changes and lists roles, which give users their permissions. */
  readonly roles: Roles;
  /** Enables and disables authentication, and requests login tokens. */
  readonly auth: Auth;
  /** Verifies and promotes a standby cluster. */
  readonly standby: StandbyControl;
  readonly #core: ClientCore;
  readonly #options: KVClientOptions;
  readonly #ownLeases: OwnLeases;
  readonly #registrations: Registrations;
  readonly #spareKeys = new SpareKeys();
  readonly #watches: ClientWatches;
  readonly #transacts: TransactContext;
  /** `scan` and `watch` for the client's own use, with options that were checked for another call. */
  readonly #reader: QueueClient;

  static {
    recognizeCopies(KVClient, "KVClient");
    // Nobody can subscribe in the command, whose start the wrappers would only delay.
    if (!isBuilt) KVClient.#traceCalls();
  }

  static #traceCalls(): void {
    // The other calls make one of these, or are traced where they send their requests.
    traceMethods(KeyClient, "", ["getMany", "count", "batch", "deleteRange", "compact", "revisionBefore"]);
    traceMethods(KeyClient, "", ["get", "getBytes", "getRecord", "getStale"], "key");
    traceMethods(KeyClient, "", ["put", "delete", "expire", "persist", "increment", "rename"], "key");
    traceMethods(KeyClient, "", ["putIfAbsent", "compareAndSet", "putIfRevision"], "key");
    traceMethods(KeyClient, "", ["modifyBytes", "update", "updateBytes"], "key");
    traceMethods(KVClient, "", ["cache", "lease", "status", "scrub", "activity", "usage", "snapshot"]);
    traceMethods(KVClient, "", ["members", "changeMembers", "transferLeadership"]);
    traceMethods(KVClient, "", ["allowFormation", "finalizeUpgrade", "purge", "transact"]);
    traceMethods(KVClient, "", ["register", "lock", "elect", "leaderOf"], "key");
    traceMethods(Lease, "lease.", ["revoke"]);
    traceMethods(Registration, "registration.", ["update", "release"]);
    traceMethods(Leases, "leases.", ["grant", "renew", "revoke", "show"]);
    traceMethods(Users, "users.", [
      "add",
      "setPassword",
      "rotatePassword",
      "finishRotation",
      "changeOwnPassword",
      "delete",
      "grant",
      "revoke",
      "list",
      "show",
    ]);
    traceMethods(Roles, "roles.", ["add", "delete", "grant", "revoke", "list", "show"]);
    traceMethods(Auth, "auth.", ["enable", "disable", "revokeTokens", "status", "login"]);
    traceMethods(StandbyControl, "standby.", ["plan", "promote", "abort", "detach", "verify"]);
  }

  constructor(ends: readonly ClientEnd[], options: KVClientOptions) {
    const core = new ClientCore(ends, options);
    super(core);
    this.#core = core;
    this.#options = { ...options };
    this.leases = new Leases(core);
    this.users = new Users(core);
    this.roles = new Roles(core);
    this.auth = new Auth(core);
    this.standby = new StandbyControl(core);
    this.#ownLeases = new OwnLeases(core, this.leases);
    this.#registrations = new Registrations(core, this.#ownLeases);
    this.#watches = new ClientWatches(core);
    this.#transacts = { core, queues: new CommitQueues(), jitter: new Jitter(core.newName) };
    const ranges = new RangeReads(core);
    this.#reader = { scan: (given = {}) => ranges.scan(given), watch: (given) => this.#watches.watch(given) };
  }

  /** The id of the cluster, 16 hexadecimal digits; undefined until a server has answered. */
  get clusterId(): string | undefined {
    const { clusterId } = this.#core.cluster;
    return clusterId === noId ? undefined : clusterId;
  }

  /**
   * Returns a view of the keys that begin with `prefix`. It shares this client's connections, and ends with it. Throws
   * TypeError if the prefix ends in a letter or a digit, unless `openPrefix` allows that. The array `["a", 1]` is the prefix
   * of all arrays that begin with these parts.
   *
   * @example
   * await client.namespace("app/").put("a", "1"); // writes app/a
   */
  namespace(prefix: GivenKey, options: PrefixOptions = {}): Namespace {
    return new Namespace(this, checkedPrefix(prefix, options), this.#core);
  }

  /**
   * Returns the keys that begin with `prefix` as a collection of JSON values. `schema` is any synchronous Standard Schema,
   * as of Zod, Valibot or ArkType. It gives the type, and validates each read and write. Without it, values are only parsed.
   * The prefix and the options are those of `namespace`. Without a schema, the options may take its place.
   *
   * @example
   * const flags = client.collection("flags/", z.object({ percent: z.number() }));
   * await flags.put("checkout", { percent: 10 });
   */
  collection<Value = unknown, Input = Value>(
    prefix: CollectionKey,
    schema?: StandardSchema<Input, Value> | CollectionOptions,
    options?: CollectionOptions,
  ): Collection<Value, Input> {
    return new Collection(this, this.#core, prefix, schema, options);
  }

  /**
   * Runs `work` as one strictly serializable transaction, and resolves with its result. `work` reads and writes through
   * `tx`. Its writes are applied together after it has returned, if nothing that it has read has changed.
   *
   * **Otherwise `work` runs again, so it must have no side effects.** If `work` throws, nothing is written, and the call
   * rejects with that error. Other failures are those of `put`: after the outcome `unknown`, the writes may have been
   * applied, and `work` does not run again. A transaction with too many keys rejects with `ErrTooMuch`.
   *
   * @example
   * const left = await client.transact(async (tx) => {
   *   const count = Number(await tx.get("stock/apple"));
   *   if (!(count >= 3)) throw new Error("sold out");
   *   tx.put("stock/apple", `${count - 3}`);
   *   tx.putJson("orders/7", { item: "apple", count: 3 });
   *   return count - 3;
   * });
   */
  async transact<Result>(work: TransactFunction<Result>, options: TransactOptions = {}): Promise<Result> {
    checkOptions("run the transaction", options, optionsOf.transact);
    return new TransactCall(this.#transacts, work, options).run();
  }

  /**
   * Watches a key, a prefix or a range. Yields exactly one update for each revision that changes these keys, in order.
   * When its server fails, the watch moves to another one, and retries until it finds one. After 30 s, the process gets the
   * warning `KVRAFT_WATCH_DELAYED`. The server waits for a slow consumer, so events are neither dropped nor piled up in
   * memory. Throws TypeError when an option is not valid.
   *
   * Without `from`, the watch starts a moment after this call. Await `started` before a write that the watch must see.
   *
   * The loop throws a KVError when the watch cannot go on:
   *
   * - `ErrCompacted`: the next events are not kept any more. `oldestRevision` is the lowest possible `from`.
   * - `ErrBusy`: the client has 20,000 watches already, or the server has 100,000.
   * - `ErrPermission`, `ErrUnauthenticated`: the user may not read the keys any more, or cannot log in any more.
   * - `ErrFenced`: a standby has replaced this cluster. Go on there, with `from`.
   * - `ErrStandby`: the cluster is a standby that has halted, so no more changes come. The message has the cause.
   * - `Deadline`: the watch did not start within its time limit.
   * - `Unreachable`: all known servers belong to another cluster now.
   * - `Aborted`, `Closed`: the signal was aborted, or the client was closed.
   *
   * @example
   * for await (const { events } of client.watch({ prefix: "user/" }))
   *   for (const { type, keyText, record } of events) console.log(type, keyText, record?.valueText);
   */
  watch(options: WatchOptions = {}): Watch {
    if (isRange(options)) checkOptions("watch", options, optionsOf.watch);
    return this.#watches.watch(options);
  }

  /**
   * Yields the existing keys of a range as put events, and then all later changes, with none missed or repeated. The
   * `isComplete` field of the updates becomes true once all existing keys are delivered, even if the range is empty. No
   * request is sent until iteration starts. Iteration throws the same errors as `scan` and `watch`.
   */
  follow(options: FollowOptions = {}): AsyncIterable<FollowUpdate> {
    if (isRange(options)) checkOptions("follow", options, optionsOf.follow);
    return follow(this.#reader, this.#core.delayWarning, options);
  }

  /**
   * Loads a range into a map in memory, which follows the cluster through outages and compactions until it is closed.
   * Rejects as `get` does, and with `ErrTooLarge` if the keys take more than `maxBytes`. With `stale`, it also opens while
   * the cluster has no leader.
   *
   * @example
   * const settings = await client.cache({ prefix: "settings/" });
   * settings.onChange(() => console.log(settings.get("settings/colour")));
   */
  cache(options: CacheOptions = {}): Promise<KeyCache> {
    return KeyCache.open(this.#reader, this.#core, options);
  }

  /**
   * Makes a lease that this client renews until the application revokes it or closes the client. The signal `lease.lost` is
   * aborted when the application cannot rely on the lease any more. Rejects as `put` does.
   *
   * @example
   * const lease = await client.lease({ ttlMs: 10_000 });
   * await client.put("workers/7", "10.0.0.7", { lease });
   */
  async lease(options: LeaseOptions): Promise<Lease> {
    checkOptions("grant the lease", options, optionsOf.lease);
    const grant = (id: string, rest: CallOptions) => this.leases.grant({ ...rest, ttlMs: options.ttlMs, id });
    return (await this.#ownLeases.begin(options, grant)).lease;
  }

  /**
   * Writes a key that exists for as long as this process runs. Unlike a lease, a registration never gives up: it keeps
   * renewing through any outage, and writes the key again if it has expired or was deleted.
   *
   * The first write replaces the key, and rejects as `put` does. Later the registration writes only if the key is missing or
   * its own, so two processes with one key never fight. The user must be allowed to read and write the key.
   *
   * @example
   * await using me = await client.register("services/api/7", "10.0.0.7:80");
   */
  register(key: GivenBytes, value: GivenBytes, options: RegisterOptions = {}): Promise<Registration> {
    return this.#registrations.register(key, value, options);
  }

  /**
   * Acquires the lock `name`. The lock is not reentrant. Waiters get it in the order in which their requests reached the
   * servers. To join the queue, the call writes a key with the prefix `name + "/"`. This write can fail like `put`.
   * The key's value names this process: `{"host":"web1","pid":123}`. Keep locks below a prefix of their own, such as
   * `locks/`, because scans and caches of your data would find these keys.
   *
   * While another holder has the lock, a queued call keeps waiting, even if the cluster is down. It rejects with `Locked`
   * after `waitMs`, and with `Aborted` if `signal` is aborted. `signal` does not release an acquired lock.
   *
   * @example
   * const lock = await client.lock("locks/report");
   * try {
   *   await client.put("result", await compute(lock.signal), { whileHeld: lock });
   * } finally {
   *   await lock.release();
   * }
   */
  lock(name: GivenBytes, options: LockOptions = {}): Promise<Lock> {
    return this.#acquire(name, this.#core.env.holder?.() ?? "", options);
  }

  /**
   * Acquires the lock `name` as `lock` does, runs `work`, and releases the lock, also if `work` throws. Resolves with the
   * result of `work`. If the lock was lost meanwhile, rejects with the code `LockLost` and the outcome `unknown`.
   *
   * `signal` and `timeoutMs` limit the wait for the lock. They do not stop `work`, which should watch `lock.signal`.
   *
   * @example
   * await client.withLock("locks/report", (lock) => client.put("report", "done", { whileHeld: lock }));
   */
  async withLock<Result>(
    name: GivenBytes,
    work: (lock: Lock) => Result | PromiseLike<Result>,
    options: LockOptions = {},
  ): Promise<Result> {
    checkListener("the work of withLock", work);
    return runWithLock(this.#core, this.#ownLeases, await this.lock(name, options), work, options);
  }

  /**
   * Campaigns in the election `name`, and resolves once this client has won. The election is between clients, and
   * is not a Raft election. Other clients can read the winner's `value`, such as its address, with `leaderOf` and
   * `observe`. An election is a lock with a value, so the call waits and rejects as `lock` does.
   */
  async elect(name: GivenBytes, value: GivenBytes, options: LockOptions = {}): Promise<Leadership> {
    return new Leadership(await this.#acquire(name, value, options), this);
  }

  /**
   * Looks up who currently leads the election or holds the lock `name`. Returns that holder's key and value, or undefined
   * if there is no holder. The record's `created` revision is the fencing token. Rejects as `get` does.
   */
  async leaderOf(name: GivenBytes, options: CallOptions = {}): Promise<ScannedRecord | undefined> {
    checkOptions("find the leader", options, optionsOf.call);
    return (await new LockQueue(this.#reader, name).read(options)).records[0];
  }

  /**
   * Yields the leader of the election `name`, in the form that `leaderOf` returns. Yields once at the start, and again
   * whenever the leader or its value changes.
   * Once it has yielded the first result, it keeps retrying while the cluster is unavailable. If the caller reads so slowly
   * that the servers have compacted away the unread changes, it skips to the current leader.
   */
  observe(name: GivenBytes, options: CallOptions = {}): AsyncIterable<ScannedRecord | undefined> {
    checkOptions("observe", options, optionsOf.call);
    return new LockQueue(this.#reader, name).observe(this.#core, options);
  }

  /**
   * Asks every known server for its status. The result lists the configured servers first, in order, followed by the
   * members that the client has discovered. A server that does not answer within a second has `reachable: false`, and
   * `error` says why. A member is also reported as unreachable when a different node answers at its address. Rejects only
   * when the client is closed, or when most servers that answer refuse its login.
   */
  status(): Promise<NodeStatus[]> {
    return statusOfAll(this.#core, adminCalls.status, false);
  }

  /**
   * Like `status`, but if too few members answer to show a quorum, also finds out whether the cluster has one.
   *
   * @internal
   */
  statusFromHere(waitMs?: number): Promise<NodeStatus[]> {
    return statusFromHere(this.#core, waitMs);
  }

  /**
   * Makes every server begin a check of all its files, and returns their status. `status` shows the progress as
   * `scrubbedBytes`, and the result as `isDamaged`. Needs the role `admin`.
   */
  scrub(): Promise<NodeStatus[]> {
    return statusOfAll(this.#core, adminCalls.scrub, undefined);
  }

  /**
   * Compacts the history, and removes deleted and overwritten values from the files of all members, while they serve. It
   * resolves when every member has finished, so it waits for one that is down. If the call ends earlier, the members
   * continue. Backups and standbys keep their copies, and the result names them. Needs the role `admin`.
   *
   * It first waits until the known standbys have caught up. A fenced cluster and a halted standby refuse it.
   *
   * @example
   * await client.delete("app/password");
   * const { backups } = await client.purge();
   */
  purge(options: PurgeOptions = {}): Promise<PurgeReport> {
    return runPurge(this.#core, options);
  }

  /**
   * Like `scrub`, but the other servers only tell their status.
   *
   * @internal
   */
  scrubOnly(isChosen: (address: string) => boolean): Promise<NodeStatus[]> {
    return statusOfAll(this.#core, adminCalls.scrub, undefined, isChosen);
  }

  /**
   * Requests an automatic full backup if `isNew`. Returns the name of the last one, or "" while one is requested.
   *
   * @internal
   */
  requestedBackup(isNew: boolean): Promise<string> {
    const action = isNew ? "request a backup" : "ask for the requested backup";
    return this.#core.calls.ask(action, adminCalls.requestBackup, isNew, {});
  }

  /**
   * Returns the busiest prefixes, keys and clients of all members and protocols, and the latest slow requests. It needs the
   * role `admin`, and no leader. A member that does not answer within a second has an `error`, and is not counted.
   */
  async activity(): Promise<Activity> {
    return askActivity(this.#core, await this.status());
  }

  /**
   * Measures the space that keys and their history take, by prefix. Only keys that the user may read count. It reads no
   * large values, and sees each key as it is when its turn comes. The time limit applies to each of its many requests.
   *
   * @example
   * const { prefixes } = await client.usage({ prefix: "app/", depth: 2 });
   */
  usage(options: UsageOptions = {}): Promise<Usage> {
    return measureUsage(this.#core, options);
  }

  /**
   * Returns each member's version, whether the members can be rolled back, and what waits for the next feature level.
   * Each member may take the client's whole timeout. Rejects with a KVError when no member answers.
   */
  async upgradeStatus(): Promise<UpgradeStatus> {
    const nodes = await statusOfAll(this.#core, adminCalls.status, false, undefined, this.#core.timeoutMs);
    const status = judgeUpgrade(nodes);
    if (status !== undefined) return status;
    const causes = nodes.map(({ address, error = "it belongs to no cluster" }) => `${address}: ${error}`);
    throw new KVError(
      "not-done",
      "Unreachable",
      `Cannot ask for the upgrade: no member answers (${causes.join("; ")})`,
    );
  }

  /**
   * Raises the cluster to the feature level `level`, usually the `targetLevel` of `upgradeStatus`. After that, no member
   * can be rolled back to a release without that level. Needs the role `admin`, and is safe to repeat. Rejects with the code
   * `ErrLevel` if a member does not support the level.
   */
  async finalizeUpgrade(level: number, options: CallOptions = {}): Promise<void> {
    checkOptions("finalize the upgrade", options, optionsOf.call);
    checkWhole("level", level, 1);
    await this.#core.calls.ask("finalize the upgrade", adminCalls.finalizeUpgrade, level, options);
  }

  /**
   * Lets empty servers with the setting `rejoin` form a new cluster during the next two seconds, if all servers in their
   * configuration are empty. A server that has a cluster does nothing. Repeat the call until `status` shows a leader.
   */
  async allowFormation(): Promise<void> {
    await statusOfAll(this.#core, adminCalls.formCluster, undefined);
  }

  /**
   * Returns the leader's list of cluster members. If no leader answers within two seconds (or the call's timeout, if
   * shorter), falls back to a follower's list, which lacks replication progress. Rejects with a KVError when no server
   * answers.
   */
  async members(options: CallOptions = {}): Promise<MemberList> {
    const list = await listMembers(this.#core, options);
    this.#core.search.learn(list.members.flatMap(({ address }) => parseAddress(address) ?? []));
    return list;
  }

  /**
   * Promotes learners to voters, removes members, and replaces voters by learners, all in one change. Resolves when the
   * change is complete. If any part is impossible, the leader refuses the whole change. The call is safe to repeat: parts
   * that are already in effect are skipped.
   *
   * Rejects with a KVError:
   * - Code `ErrMembers`: the change is impossible with the current members, or a node id is not valid.
   * - Code `ErrBehind`: a learner has not caught up yet. Try again later.
   * - Outcome `unknown`: the answer was lost.
   */
  changeMembers(change: MemberChange, options: CallOptions = {}): Promise<void> {
    return sendMemberChange(this.#core, change, options);
  }

  /**
   * Reserves a voter for the server with this peer URL, as etcd's MemberAdd does. The caller draws the id.
   *
   * @internal
   */
  reserveVoter(nodeId: string, peerUrl: string): Promise<void> {
    return sendPeerUrlChange(this.#core, { kind: "add-voter", nodeId, peerUrls: [peerUrl] });
  }

  /**
   * Reads a key together with the revision of the database. The revision 0 is the present one.
   *
   * @internal
   */
  pageOfKey(key: Bytes, revision: number): Promise<RowPage<ScannedRecord>> {
    return new RangeReads(this.#core).pageOfKey(key, revision);
  }

  /**
   * The members' addresses, as the connected servers have announced them. That needs no login.
   *
   * @internal
   */
  announcedMembers(): string[] {
    const lists = this.#core.search.ends.filter((end) => end.isConnected && end.servers !== "");
    return [...new Set(lists.flatMap((end) => end.servers.split(" ")))];
  }

  /**
   * Why TLS fails, if no server is connected.
   *
   * @internal
   */
  tlsProblems(): string[] {
    return this.#core.search.tlsProblems;
  }

  /**
   * Whether all servers belong to another cluster now.
   *
   * @internal
   */
  isClusterReplaced(): boolean {
    return this.#core.search.isClusterReplaced;
  }

  /**
   * Makes the leader transfer its leadership to the voter with the node id `to`, and resolves when that voter leads. Rejects
   * with a KVError.
   *
   * Without `to`, the leader chooses the voter with the longest log, and the promise resolves when the old leader no longer
   * leads. Such a call may move the leadership twice. If an answer is lost, the client's retry can reach the new leader,
   * which then transfers the leadership again.
   */
  transferLeadership(to?: string, options: CallOptions = {}): Promise<void> {
    return sendTransfer(this.#core, to, options);
  }

  /**
   * Opens a snapshot: the whole state of one node at one moment. The application reads it chunk by chunk (see
   * SnapshotStream), and must read it to its end or close it. Rejects with a KVError when the client finds no leader or
   * the node cannot open a snapshot. The client's `timeoutMs` applies separately to finding the leader, opening the
   * snapshot and fetching each chunk.
   *
   * @example
   * const snapshot = await client.snapshot({ fresh: true });
   * for await (const rows of snapshot) file.write(rows);
   */
  async snapshot(options: SnapshotOptions = {}): Promise<SnapshotStream> {
    checkOptions(snapshotAction, options, optionsOf.snapshot);
    const { fresh = false, from } = options;
    const address = from === undefined ? await this.#freshAddress() : checkAddress(from);
    this.#core.checkOpen(snapshotAction);
    const { scope, timeoutMs } = this.#core;
    return await SnapshotStream.open(
      { clock: scope.clock, scope, end: this.#core.endOf(address), timeoutMs },
      fresh,
    );
  }

  /** Returns a new client with the same options and cluster id. It starts with all server addresses that this one knows. */
  duplicate(): KVClient {
    const { search, env, timeoutMs, credentials } = this.#core;
    const password = credentials?.password;
    const options = { ...this.#options, timeoutMs, ...(password !== undefined && { password }) };
    const addresses = search.ends.map(({ address }) => address);
    return new KVClient(clientEndsOf(addresses, env, this.clusterId), options);
  }

  /**
   * Closes the client. Calls that are in flight reject with the code `Closed`, and so do later calls. The promise
   * resolves within about a second, even when a server hangs. Then the client no longer keeps the process alive. A
   * second call has no further effect.
   *
   * Leases, locks and registrations are not released. The client stops renewing them, so they expire after their TTL.
   */
  async close(): Promise<void> {
    this.#ownLeases.close();
    await Promise.all([this.#core.close(), this.#watches.close()]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #acquire(name: GivenBytes, value: GivenBytes, options: LockOptions): Promise<Lock> {
    checkOptions("acquire the lock", options, optionsOf.lock);
    const queue = new LockQueue(this.#reader, name);
    return new Acquisition(this.#core, this.#ownLeases, this.#spareKeys, queue, options).run(
      valueBytes(value),
    );
  }

  /**
   * Returns the address of a node that has every write that was acknowledged before this call. Usually that is the leader.
   * If the client cannot reach the leader, returns the address of the member that forwards the client's requests.
   */
  async #freshAddress(): Promise<Address> {
    const { end } = await this.#core.calls.call({
      name: snapshotAction,
      method: method.readIndex,
      // Ask a standby not to contact its source, which may be down.
      write: (body) => body.u8(1),
      read: (payload) => payload.varint(),
      attemptMs: attemptTimeoutMs,
    });
    return end.address;
  }
}

const snapshotAction = "read a snapshot";
