/** The parts that all calls of one client share: its connections, its search for the leader, and its queues. */

import { type Address, formatAddress } from "../address/address.ts";
import { defaultTimeoutMs } from "../config/config.ts";
import { realClientEnv } from "../env/client-env.ts";
import { Scope } from "../env/tasks/scope.ts";
import { uniqueName } from "../env/unique-name.ts";
import type { ByteReader } from "../lib/codec.ts";
import type { ClientEnd, ClientEndOptions } from "../rpc/client-end.ts";
import { withCredentials } from "../rpc/dial-credentials.ts";
import { ExpectedCluster } from "../rpc/expected-cluster.ts";
import { noId } from "../rpc/hello.ts";
import type { AnswerHead } from "../rpc/reply.ts";
import { checkClusterId, checkEnds, checkTimeout } from "./arguments/given-options.ts";
import { checkOptions, optionsOf } from "./arguments/unknown-options.ts";
import {
  abortable,
  type CallOptions,
  idempotencyOption,
  reservedOption,
  sessionOption,
  timeoutOf,
} from "./call-options.ts";
import { configuredTimeoutOf, newClientEnd } from "./client-ends.ts";
import { attemptTimeoutMs, passwordAttemptMsOf } from "./client-limits.ts";
import type { ClientEnv, KVClientOptions } from "./client-options.ts";
import { credentialsOf } from "./client-tls.ts";
import { ClusterCheck } from "./cluster/cluster-check.ts";
import { openChannels, publishConnection } from "./diagnostics.ts";
import { KVError } from "./kv-error.ts";
import { LeaderCalls } from "./leader/leader-calls.ts";
import { LeaderSearch } from "./leader/leader-search.ts";
import { SuccessorSearch } from "./leader/successor-search.ts";
import { withLockCondition } from "./lock/while-held.ts";
import { ReadWindow } from "./reads/read-window.ts";
import { StaleReads } from "./reads/stale-read.ts";
import { ConnectionLogin } from "./users/connection-login.ts";
import { Credentials } from "./users/credentials.ts";
import { DelayWarning } from "./watch/delay-warning.ts";
import type { Change, SendChange } from "./writes/change.ts";
import { StampedWrite } from "./writes/stamped-write.ts";
import type { QueuedWrite } from "./writes/write-attempt.ts";
import { WriteQueue } from "./writes/write-queue.ts";

export class ClientCore {
  readonly env: ClientEnv;
  /** Closes with the client. Each pause of a call waits in it, so that no timer outlives the client. */
  readonly scope: Scope;
  /** The default timeout of a call, in ms. */
  readonly timeoutMs: number;
  readonly cluster: ExpectedCluster;
  /** The password, token or certificate login that this client uses. Undefined if it does not log in. */
  readonly credentials: Credentials | undefined;
  readonly search: LeaderSearch;
  readonly successors: SuccessorSearch;
  readonly calls: LeaderCalls;
  readonly reads: ReadWindow;
  /** Undefined if the client cannot meet two clusters. */
  readonly check: ClusterCheck | undefined;
  readonly delayWarning: DelayWarning;
  readonly staleReads = new StaleReads(this);
  /** Returns a random string that is unique across all clients. Session names and lease ids are made from it. */
  readonly newName: () => string;
  /**
   * Queues a write whose arguments are already validated. If the options name a lock in `whileHeld`, the servers apply
   * the write only while that lock is held.
   */
  readonly send: SendChange = withLockCondition((name, change, read, options) =>
    this.write(name, () => change, read, options),
  );
  readonly writes: WriteQueue;
  /** The connections that `endOf` has made, also those that are still closing. */
  readonly #ends = new Set<ClientEnd>();

  constructor(given: readonly ClientEnd[], options: KVClientOptions) {
    checkOptions("make a client", options, optionsOf.client);
    // Clients share no connection: it has one login, and either client would close it for both.
    const ends = checkEnds(given).map((end) => (end.isUsed ? end.twin() : end));
    const env = options.env ?? realClientEnv();
    // The command and the servers bring their own `env`.
    if (options.env === undefined) openChannels();
    const credentials =
      options.tls === undefined
        ? ends.find((end) => end.credentials)?.credentials
        : credentialsOf(options.tls);
    this.env = credentials === undefined ? env : { ...env, net: withCredentials(env.net, credentials) };
    this.scope = new Scope(env.clock);
    if (credentials !== undefined) for (const end of ends) end.useCredentials(credentials);
    this.timeoutMs = checkTimeout(options.timeoutMs ?? configuredTimeoutOf(given) ?? defaultTimeoutMs);
    const attemptMs = Math.min(attemptTimeoutMs, this.timeoutMs);
    this.cluster = new ExpectedCluster(
      checkClusterId(options.clusterId) ?? ends.find(isBound)?.wantedClusterId,
    );
    const usesCertificate = options.usesCertificate ?? credentials?.tls?.().own !== undefined;
    this.credentials = Credentials.of({ ...options, usesCertificate }, env.clock);
    // The default addresses are only guesses.
    if (ends.length > 1 && this.cluster.clusterId === noId && !options.guessesServers)
      this.check = new ClusterCheck(this, ends, options.endsSoon === true);
    for (const end of ends) this.#adopt(end);
    this.search = new LeaderSearch(ends, attemptMs, (address) => this.endOf(address), options.pinned);
    this.search.guessesServers = options.guessesServers === true;
    this.search.onLeader = ({ address }) =>
      publishConnection({ type: "leader", address: formatAddress(address) });
    this.successors = new SuccessorSearch(this.scope, this.search);
    this.search.onQuiet = (end) => {
      if (end === this.search.current) this.successors.begin(end);
    };
    this.delayWarning = new DelayWarning(env.clock, this.search);
    this.search.failsFast = options.failFast ?? false;
    const { clock, newName = uniqueName } = this.env;
    this.newName = () => newName();
    this.calls = new LeaderCalls({
      clock,
      search: this.search,
      timeoutMs: this.timeoutMs,
      readsStale: options.readsStale,
    });
    this.reads = new ReadWindow(clock, this.calls);
    this.writes = new WriteQueue({ clock, search: this.search, newName: this.newName });
  }

  /** Changes whenever this process may have become one of several copies, which must then drop what they would share. */
  get ownership(): object {
    return this.writes.ownership;
  }

  /** All connections of the client. */
  get ends(): readonly ClientEnd[] {
    return [...new Set([...this.search.ends, ...this.#ends])];
  }

  write<T>(
    name: string,
    /** Builds the change from the caller's arguments. If it throws, the write rejects with that error. */
    changeOf: () => Change,
    read: (payload: ByteReader, head: AnswerHead) => T,
    options: CallOptions,
  ): Promise<T> {
    return abortable(options.signal, name, (resolve) => {
      const timeoutMs = timeoutOf(options, this.timeoutMs);
      const settle = resolve as (result: unknown) => void;
      const stamp = options[sessionOption];
      if (stamp !== undefined) {
        const asked = { name, change: changeOf(), timeoutMs, read, resolve: settle };
        const stamped = new StampedWrite(this.scope, this.search, asked, stamp);
        return () => stamped.end("Aborted", "the call was aborted");
      }
      const idempotency = options[idempotencyOption];
      const write = this.writes.write({
        name,
        change: idempotency === undefined ? changeOf() : { ...changeOf(), idempotency },
        timeoutMs,
        read,
        resolve: settle,
        reserved: options[reservedOption] as QueuedWrite | undefined,
      });
      return () => this.writes.abort(write);
    });
  }

  /** Returns a new connection (ClientEnd) for this address. It closes with the client, at the latest. */
  endOf(address: Address, options: ClientEndOptions = {}): ClientEnd {
    const end = newClientEnd(address, this.env, noId, options);
    this.#adopt(end);
    for (const old of this.#ends) if (old.isClosed) void old.close().then(() => this.#ends.delete(old));
    this.#ends.add(end);
    if (this.scope.isClosed) void end.close();
    return end;
  }

  /** Lets `run` send requests on new connections that no other call uses, and closes them afterwards. */
  async onOwnConnections<T>(run: (calls: LeaderCalls) => Promise<T>): Promise<T> {
    const ends = [...new Set([this.search.current, ...this.search.ends])].map(({ address }) =>
      this.endOf(address),
    );
    const search = new LeaderSearch(ends, attemptTimeoutMs, (to) => this.endOf(to), this.search.isPinned);
    const calls = new LeaderCalls({ clock: this.env.clock, search, timeoutMs: this.timeoutMs });
    const closing = this.scope.onClose(() => calls.close());
    try {
      return await run(calls);
    } finally {
      closing.cancel();
      calls.close();
      await Promise.all(search.ends.map((end) => end.close()));
    }
  }

  checkOpen(what: string): void {
    if (this.scope.isClosed) throw new KVError("not-done", "Closed", `Cannot ${what}: the client is closed`);
  }

  /** Rejects all calls at once, and resolves when the connections to the servers are closed. */
  async close(): Promise<void> {
    this.scope.close();
    this.reads.close();
    this.calls.close();
    this.writes.close();
    await Promise.all(this.ends.map((end) => end.close()));
  }

  /** Sets up a connection to accept only servers of this client's cluster, and to log in if the client has credentials. */
  #adopt(end: ClientEnd): void {
    const address = formatAddress(end.address);
    end.onChange = (reason) =>
      publishConnection(
        reason === undefined ? { type: "connected", address } : { type: "disconnected", address, reason },
      );
    end.expectCluster(this.cluster);
    end.gate =
      this.credentials &&
      new ConnectionLogin(end, this.credentials, this.env.clock, passwordAttemptMsOf(this.timeoutMs));
    this.check?.guard(end);
  }
}

function isBound({ wantedClusterId }: ClientEnd): boolean {
  return wantedClusterId !== noId;
}
