import { type Address, formatAddress } from "../address/address.ts";
import type { Clock, Timer } from "../env/clock.ts";
import { Backoff } from "../env/tasks/backoff.ts";
import { coalescedMs } from "../env/tasks/coalescing.ts";
import { assert } from "../lib/assert.ts";
import type { ByteWriter } from "../lib/codec.ts";
import { KvraftError } from "../lib/error.ts";
import type { Histogram } from "../lib/histogram.ts";
import type { Closing, LinkOptions } from "./byte-link.ts";
import type { CallGate } from "./call-gate.ts";
import type { Connection, ConnectionOwner } from "./connection.ts";
import { type DialOutcome, dial } from "./dial.ts";
import { type DialCredentials, type SecuredDialer, withCredentials } from "./dial-credentials.ts";
import type { ExpectedCluster } from "./expected-cluster.ts";
import { type Frame, frameKind } from "./frame.ts";
import { type Hello, type HelloReply, noId } from "./hello.ts";
import { LinkHistory } from "./link-health.ts";
import { method } from "./method.ts";
import {
  type CallFailure,
  type CallResult,
  type FailureReason,
  type PendingCall,
  PendingCalls,
} from "./pending-calls.ts";
import type { Traffic } from "./traffic.ts";
import {
  backOffMaxMs,
  backOffMinMs,
  checkEveryMs,
  connectTimeoutMs,
  frameBodyBytesMax,
  helloServersBytesMax,
  pendingCallsMax,
  silentChecks,
  stableMs,
  unusedCheckMs,
} from "./wire-limits.ts";

export interface ClientEndEnv {
  readonly net: SecuredDialer;
  readonly clock: Clock;
}

export interface ClientEndOptions {
  /**
   * If set, the `ClientEnd` connects at once and reconnects whenever the connection is lost. If unset, it connects only
   * when a call needs a connection. The first reconnect may be immediate; later ones back off exponentially up to
   * `backOffMaxMs`, with random jitter from `chance`.
   */
  readonly keepConnected?: { readonly chance: { int(min: number, max: number): number } };
  readonly connectTimeoutMs?: number;
  readonly outputBytesMax?: number;
  readonly outputKeptBytesMax?: number;
  readonly pendingCallsMax?: number;
  /** If set, `close` drops the output that it cannot send within this many ms. */
  readonly closeGraceMs?: number;
  /** Called for each frame from the peer that is not a reply to a call. See `ConnectionOwner.frame`. */
  readonly onFrame?: (frame: Frame) => void;
  readonly onConnected?: (reply: HelloReply) => void;
  /**
   * Called when an established connection is lost. `text` is an error message that includes the address. `wasSilent` is
   * true if the peer had stopped answering pings; its process may still be running.
   */
  readonly onLost?: (text: string, wasSilent: boolean) => void;
  /**
   * Called when a connection attempt has failed. If `keepConnected` is set, the `ClientEnd` retries automatically, so this
   * callback may run once a second or more often.
   */
  readonly onDialFailed?: (failure: DialFailure) => void;
}

export type DialFailure = Extract<DialOutcome<unknown>, { ok: false }>;

/**
 * A client's connection to one address. It reconnects automatically. Each call gets a result: the reply, or the reason why
 * there is none. All calls of one iteration of the event loop are sent in one write.
 *
 * While a call waits for its reply, the ClientEnd periodically checks for a sign of life from the server, such as a reply.
 * With `keepConnected`, it also checks when idle. If it finds none, it sends a ping. If the pings get no answer, the
 * connection is "silent". The ClientEnd then dials a second connection, and keeps whichever of the two answers first. Until
 * then, new calls wait.
 */
export class ClientEnd {
  readonly address: Address;
  /**
   * Called when the connection has become silent: several checks in a row have found no sign of life from the peer.
   *
   * @internal
   */
  onSilent: () => void = () => {};
  /**
   * Called when calls wait, and a check has found no sign of life since the check before it.
   *
   * @internal
   */
  onQuiet: () => void = () => {};
  /**
   * Called with undefined for each new connection, and with the reason for its end.
   *
   * @internal
   */
  onChange: (reason: string | undefined) => void = () => {};
  /** @internal Delays requests until the connection has logged in. Undefined if the client does not log in. */
  gate: CallGate | undefined = undefined;
  #cluster: ExpectedCluster | undefined = undefined;
  readonly #name: string;
  #env: ClientEndEnv;
  /** `#env` without the credentials that a client has added. */
  readonly #givenEnv: ClientEndEnv;
  readonly #hello: Hello;
  readonly #options: ClientEndOptions;
  readonly #linkOptions: LinkOptions;
  readonly #pendingCallsMax: number;

  #connection: Connection<undefined> | undefined = undefined;
  #reply: HelloReply | undefined = undefined;
  /**
   * `#attempt` is the connection attempt in progress, and `#redial` the timer for the next one. At most one is set, and
   * neither while the connection is healthy.
   */
  #attempt: { cancel(): void } | undefined = undefined;
  #redial: Timer | undefined = undefined;
  #dialledAtMs = 0;
  /**
   * How many TLS handshakes of a client have timed out in a row. Each doubles the next one's time. Otherwise a crowd of
   * clients would keep a server busy with handshakes that they give up just before the end.
   */
  #lateHandshakes = 0;
  #lastFailure: DialFailure | undefined = undefined;
  readonly #history: LinkHistory;
  /** The timer for the next check whether the peer still responds. */
  #check: Timer | undefined = undefined;
  /** Whether the connection is in use. "resting": nothing was sent between two checks, so `#check` is a long timer. */
  #use: "used" | "unused" | "resting" = "unused";
  /** The `offset` of the newest request that has been answered on the current connection. */
  #answeredOffset = -1;
  readonly #backoff = new Backoff(backOffMinMs, backOffMaxMs);
  #connectedAt = 0;
  #servers = "";
  /**
   * When the server last sent the addresses of the cluster's members (`servers`), in ms on the monotonic clock.
   *
   * @internal
   */
  serversAtMs = 0;
  #clusterId = noId;
  #redialledAtOnceAt = Number.NEGATIVE_INFINITY;
  /**
   * All unfinished calls: those that wait for a reply, and those that wait for a connection. If a dial fails, the calls
   * that wait for a connection fail with it.
   */
  readonly #calls: PendingCalls;
  #isFlushScheduled = false;
  #closed: { readonly promise: Promise<void>; readonly resolve: () => void } | undefined = undefined;

  /** @internal */
  constructor(env: ClientEndEnv, address: Address, hello: Hello, options: ClientEndOptions = {}) {
    this.address = address;
    this.#name = formatAddress(address);
    this.#env = env;
    this.#givenEnv = env;
    this.#hello = hello;
    this.#options = options;
    this.#linkOptions = {
      side: "dialled",
      ...(options.outputBytesMax === undefined ? {} : { outputBytesMax: options.outputBytesMax }),
      ...(options.outputKeptBytesMax === undefined ? {} : { outputKeptBytesMax: options.outputKeptBytesMax }),
      ...(options.closeGraceMs === undefined ? {} : { closeGraceMs: options.closeGraceMs }),
    };
    this.#history = new LinkHistory(env.clock, hello.role === "peer");
    this.#pendingCallsMax = options.pendingCallsMax ?? pendingCallsMax;
    this.#calls = new PendingCalls(
      env.clock,
      (call) => this.#expired(call),
      (call) => this.#extend(call),
    );
    if (options.keepConnected !== undefined) this.#dial(this.#connectTimeoutMs);
  }

  /** @internal The id of the cluster whose servers may be used; `noId` when the servers of any cluster may be used. */
  get wantedClusterId(): string {
    return this.#hello.clusterId;
  }

  /** @internal Whether this `ClientEnd` is closed or already belongs to a `KVClient`. */
  get isUsed(): boolean {
    return this.#cluster !== undefined || this.#closed !== undefined;
  }

  /** @internal Returns a new, unconnected `ClientEnd` with the same address and options. */
  twin(): ClientEnd {
    return new ClientEnd(this.#givenEnv, this.address, this.#hello, this.#options);
  }

  /**
   * Allows only servers of `cluster` from now on. Disconnects if the current server belongs to a different cluster.
   *
   * @internal
   */
  expectCluster(cluster: ExpectedCluster): void {
    this.#cluster = cluster;
    if (this.#connection !== undefined && this.#reply !== undefined && !cluster.admits(this.#reply.clusterId))
      this.disconnect(foreignText(this.#name, this.#reply.clusterId, cluster));
  }

  /**
   * True if this `ClientEnd` has never connected, and its last attempt failed because nothing listens on the port, or
   * because the check of TLS or of the cluster key failed.
   *
   * @internal
   */
  get isPortClosed(): boolean {
    return (
      this.hasWrongCredentials || (this.#lastFailure?.kind === "no-listener" && this.#reply === undefined)
    );
  }

  /**
   * Whether this `ClientEnd` has never connected, and TLS or the cluster key was refused. Waiting does not fix that.
   *
   * @internal
   */
  get hasWrongCredentials(): boolean {
    return this.credentialsProblem !== undefined && this.#reply === undefined;
  }

  /** @internal The text of the last failure to connect, if that was in the check of TLS or of the cluster key. */
  get credentialsProblem(): string | undefined {
    return this.#lastFailure?.kind === "credentials" ? this.#lastFailure.text : undefined;
  }

  /** @internal Whether the client has heard only of another cluster for long, from any of its servers. */
  get isClusterReplaced(): boolean {
    return this.#cluster?.isReplaced(this.#env.clock.monotonicMs()) === true;
  }

  /** @internal Whether the last attempt to connect reached a server of another cluster than the expected one. */
  get isForeign(): boolean {
    const { clusterId } = this.#lastFailure?.reply ?? {};
    return (
      this.#connection === undefined && clusterId !== undefined && this.#cluster?.admits(clusterId) === false
    );
  }

  /** @internal */
  get credentials(): DialCredentials | undefined {
    return this.#env.net.credentials;
  }

  /** @internal Sets the TLS settings and cluster keys for connecting. If they have changed, drops the current connection. */
  useCredentials(credentials: DialCredentials): void {
    if (credentials === this.credentials) return;
    this.#env = { clock: this.#env.clock, net: withCredentials(this.#env.net, credentials) };
    this.#stopDialling();
    this.#retire("it has other credentials");
  }

  /** @internal */
  get isClosed(): boolean {
    return this.#closed !== undefined;
  }

  get isConnected(): boolean {
    return this.#connection?.isOpen === true;
  }

  /** @internal Whether a call would be sent at once: there is a connection, and its peer still seems to answer. */
  get isReady(): boolean {
    return this.#connection?.isOpen === true && !this.#connection.health.isSilent;
  }

  /** @internal */
  get hasCalls(): boolean {
    return this.#calls.size > 0;
  }

  /** @internal */
  get connection(): Connection<undefined> | undefined {
    return this.#connection;
  }

  /**
   * The server's answer to the hello, the first message on the current connection. Undefined without a connection.
   *
   * @internal
   */
  get helloReply(): HelloReply | undefined {
    return this.#connection === undefined ? undefined : this.#reply;
  }

  /**
   * The addresses of the cluster's members, separated by spaces. The server sends them in its answer to the hello, and
   * again when they change. Empty when it has never sent any.
   *
   * @internal
   */
  get servers(): string {
    return this.#servers;
  }

  #setServers(servers: string): void {
    this.#servers = servers;
    this.serversAtMs = this.#env.clock.monotonicMs();
  }

  /** The cluster id that the server reported in the latest successful handshake. `noId` if it had no cluster yet. */
  get clusterId(): string {
    return this.#clusterId;
  }

  /**
   * The estimated current time of the lease clock (the cluster's clock by which leases expire), in ms. It is the time that
   * the server sent in the handshake, plus the time that has passed since. Returns 0 if there is no connection, or if the
   * server sent no time.
   *
   * @internal
   */
  get serverTimeMs(): number {
    if (this.#connection === undefined || this.#reply === undefined || this.#reply.timeMs === 0) return 0;
    return this.#reply.timeMs + Math.floor(this.#env.clock.monotonicMs() - this.#connectedAt);
  }

  /** @internal The number of output bytes that have not been written to the socket yet. 0 without a connection. */
  get queuedBytes(): number {
    return this.#connection?.queuedBytes ?? 0;
  }

  /**
   * Sends a ping if the connection is ready, and otherwise does nothing. Calls `onSilent` if the ping gets no answer.
   *
   * @internal
   */
  check(): void {
    if (!this.isReady) return;
    this.#checkLater();
    this.#connection!.ping();
  }

  /**
   * Call this periodically; see `LinkHealth.checkProbe`.
   *
   * @internal
   */
  checkProbe(mayProbe: boolean): void {
    const action = this.#connection?.health.checkProbe(mayProbe);
    if (action === "release") this.release();
    if (action !== "probe") return;
    this.#connection!.probe();
    this.check();
  }

  /**
   * Whether a large request has stalled, and no probe has passed since then. Unlike the verdict `loses-large-packets`,
   * this is also known during a silence and between two connections.
   *
   * @internal
   */
  get hasStalled(): boolean {
    return this.#history.stalledBytes > 0;
  }

  /** @internal Enables metrics on the current connection: byte counts go to `traffic`, and ping times to `roundTrips`. */
  measure(traffic: Traffic, roundTrips: Histogram | undefined): void {
    if (this.#connection === undefined) return;
    this.#connection.link.traffic = traffic;
    this.#connection.roundTrips = roundTrips;
  }

  /**
   * Dials the server, unless already connected or dialling. Reports the outcome to `onConnected` or `onDialFailed`.
   *
   * @internal
   */
  connect(timeoutMs = this.#connectTimeoutMs): void {
    assert(this.#closed === undefined, "a closed end is not dialled");
    this.#dial(timeoutMs);
  }

  /**
   * Sends a request, dialling first if necessary. Resolves with the reply's body, or with a failure. `write` appends the
   * request's body, now or after the dial.
   *
   * If dialling takes more than `connectMsMax` ms, the call resolves with a failure, but dialling continues. For
   * `transferDeadlineAt`, see `PendingCall`.
   *
   * Rejects only if `write` throws, or if the body exceeds `frameBodyBytesMax` bytes (KvraftError INVALID_ARGUMENT).
   *
   * @internal
   */
  call(
    method: number,
    write: (body: ByteWriter) => void,
    timeoutMs: number,
    connectMsMax = timeoutMs,
    transferDeadlineAt?: number,
  ): Promise<CallResult> {
    return new Promise((resolve, reject) => {
      const connectMs = Math.min(connectMsMax, timeoutMs);
      const times = { timeoutMs, connectMs, transferDeadlineAt, startedAt: 0, deadlineAt: 0 };
      this.request({ method, write, ...times, resolve, reject, offset: -1 });
    });
  }

  /**
   * Like `call()`, but passes the result to the callback `call.resolve`. A failure may be reported synchronously, so the
   * callback must postpone any retry to a later iteration of the event loop, to avoid endless recursion.
   *
   * @internal
   */
  request(call: PendingCall): void {
    call.offset = -1;
    call.startedAt = this.#env.clock.monotonicMs();
    call.deadlineAt = call.startedAt + (this.isReady ? call.timeoutMs : call.connectMs);
    if (this.#closed !== undefined) return call.resolve(failure("closed", false, `${this.#name} was closed`));
    if (this.#calls.size >= this.#pendingCallsMax)
      return call.resolve(failure("full", false, `${this.#calls.size} calls to ${this.#name} wait already`));
    const id = this.#calls.add(call);
    if (this.#connection?.health.isSilent === false) this.#request(this.#connection, id, call);
    else this.#dial(this.#connectTimeoutMs);
  }

  /**
   * Sends the calls that were waiting for the login. If `refusal` is given, fails them with that result instead.
   *
   * @internal
   */
  release(refusal?: CallResult): void {
    if (refusal !== undefined) for (const call of this.#calls.takeWhere(false)) call.resolve(refusal);
    else if (this.isReady) this.#sendWaiting(this.#connection!);
    else if (this.#calls.size > 0) this.#dial(this.#connectTimeoutMs);
  }

  /**
   * Queues a one-way message for the next `flush`; `write` appends its body. Returns false, and queues nothing, if there is
   * no connection or the output buffer is full.
   *
   * @internal
   */
  send(method: number, write: (body: ByteWriter) => void): boolean {
    const body = this.beginMessage(method);
    if (body === undefined) return false;
    write(body);
    this.endMessage();
    return true;
  }

  /**
   * Starts a one-way message. Append its body to the returned writer, then call `endMessage`. Returns undefined if there is
   * no connection or the output buffer is full.
   *
   * @internal
   */
  beginMessage(method: number): ByteWriter | undefined {
    return this.#connection?.begin(frameKind.message, method, 0);
  }

  /** @internal */
  endMessage(): void {
    if (this.#options.keepConnected !== undefined) this.#checkLater();
    assert(this.#connection !== undefined, "a message ends on the connection it began on");
    this.#connection.end();
  }

  /**
   * Sends the queued output now. Call this after writing messages that get no reply. Requests are sent automatically.
   *
   * @internal
   */
  flush(): void {
    this.#connection?.flush();
  }

  /**
   * Fails the calls with `endsWithLeader`, and ignores their replies.
   *
   * @internal
   */
  abandonLeaderCalls(): void {
    for (const [id, call] of [...this.#calls.entries()])
      if (call.endsWithLeader === true && this.#calls.take(id) !== undefined)
        call.resolve(failure("lost", call.offset >= 0, `${this.#name} does not lead any more`));
  }

  /**
   * Drops the connection, and fails the calls that were sent on it. Reconnects automatically if `keepConnected` is set.
   *
   * @internal
   */
  disconnect(text: string): void {
    this.#connection?.terminate({ cause: "closed", text });
  }

  /**
   * Fails all pending calls, sends the buffered output, and resolves when the connection is closed. Later calls fail with
   * the reason `closed`. Calling `close` again returns the same promise.
   */
  close(): Promise<void> {
    if (this.#closed !== undefined) return this.#closed.promise;
    this.#closed = Promise.withResolvers<void>();
    this.#stopDialling();
    this.#check?.cancel();
    for (const call of this.#calls.takeAll())
      call.resolve(failure("closed", call.offset >= 0, `${this.#name} was closed before it answered`));
    if (this.#connection === undefined) this.#closed.resolve();
    else if (this.#connection.health.isSilent)
      this.#connection.terminate({ cause: "closed", text: silentText });
    else this.#closeInTime(this.#connection, this.#closed.promise);
    return this.#closed.promise;
  }

  /** The link alone would wait as long as a slow network takes bytes, although their calls have failed. */
  #closeInTime(connection: Connection<undefined>, closed: Promise<void>): void {
    const text = "the end was closed";
    connection.close(text);
    const { closeGraceMs } = this.#options;
    if (closeGraceMs === undefined || connection.queuedBytes === 0) return;
    const timer = this.#env.clock.after(closeGraceMs, () => connection.terminate({ cause: "closed", text }));
    void closed.then(() => timer.cancel());
  }

  get #connectTimeoutMs(): number {
    return (this.#options.connectTimeoutMs ?? connectTimeoutMs) * 2 ** Math.min(this.#lateHandshakes, 3);
  }

  #dial(timeoutMs: number): void {
    if (this.#attempt !== undefined || this.#connection?.health.isSilent === false) return;
    this.#redial?.cancel();
    this.#redial = undefined;
    this.#dialledAtMs = this.#env.clock.monotonicMs();
    const hello =
      this.#cluster === undefined ? this.#hello : { ...this.#hello, clusterId: this.#cluster.clusterId };
    this.#attempt = dial(
      this.#env,
      this.address,
      hello,
      timeoutMs,
      this.#owner,
      this.#linkOptions,
      (outcome) => this.#dialled(outcome),
    );
  }

  #dialled(outcome: DialOutcome<undefined>): void {
    const isLate = !outcome.ok && outcome.isTlsLate === true && this.#hello.role === "client";
    this.#lateHandshakes = isLate ? this.#lateHandshakes + 1 : 0;
    if (!outcome.ok) return this.#failed(outcome);
    const { connection, reply } = outcome;
    const cluster = this.#cluster;
    if (cluster === undefined || cluster.admits(reply.clusterId)) return this.#connected(connection, reply);
    // The server belongs to the wrong cluster. The handshake did not detect this, because the client learned the id of its
    // cluster only after this dial had begun.
    const text = foreignText(this.#name, reply.clusterId, cluster);
    connection.owner = retired;
    connection.terminate({ cause: "closed", text });
    this.#failed({ ok: false, reason: "refused", kind: "answer", text, reply });
  }

  #connected(connection: Connection<undefined>, reply: HelloReply): void {
    this.#attempt = undefined;
    this.#retire("another one was made beside it");
    // The owner may close this end when it hears of the loss, as the connection of watches does.
    if (this.#closed !== undefined) {
      connection.owner = retired;
      return connection.terminate({ cause: "closed", text: "the end was closed" });
    }
    this.#connection = connection;
    this.#reply = reply;
    this.#answeredOffset = -1;
    if (reply.servers !== "") this.#setServers(reply.servers);
    this.#clusterId = reply.clusterId;
    this.#connectedAt = this.#env.clock.monotonicMs();
    connection.health.dialled(this.#history);
    this.#sendWaiting(connection);
    if (this.#options.keepConnected !== undefined) this.#checkLater();
    this.onChange(undefined);
    this.#options.onConnected?.(reply);
  }

  #failed(outcome: DialFailure): void {
    this.#attempt = undefined;
    this.#lastFailure = outcome;
    const { clusterId = noId } = outcome.reply ?? {};
    if (clusterId !== noId && this.#cluster !== undefined && this.#cluster.clusterId !== noId) {
      if (clusterId === this.#cluster.clusterId) this.#cluster.heardOwn();
      else this.#cluster.heardForeign(this.#env.clock.monotonicMs());
    }
    // This dial may have tried to replace a connection that is open but does not answer. If the port is now closed, or the
    // server refused the dial, that old connection will never recover. So drop it.
    if (outcome.kind === "no-listener" || outcome.kind === "answer") this.#retire(outcome.text);
    for (const call of this.#calls.takeWhere(false))
      call.resolve(failure(outcome.reason, false, outcome.text));
    this.#options.onDialFailed?.(outcome);
    const tookMs = this.#env.clock.monotonicMs() - this.#dialledAtMs;
    // If the dial got no answer for `backOffMaxMs` or longer, that wait has already served as a backoff.
    // So use the shortest backoff for the next dial: the network may recover at any moment.
    if (outcome.kind === "silence" && tookMs >= backOffMaxMs) this.#backoff.reset();
    this.#dialLater();
  }

  /** Closes the current connection, if there is one. The calls that wait for a reply on it fail. */
  #retire(why: string): void {
    const old = this.#connection;
    if (old === undefined) return;
    this.#connection = undefined;
    old.owner = retired;
    old.terminate({ cause: "closed", text: why });
    this.#tellLost(old, `${silentText}, and ${why}`);
    old.health.ended(true);
  }

  #tellLost(connection: Connection<undefined>, why: string): void {
    const text = `Lost the connection to ${this.#name}: ${why}`;
    for (const call of this.#calls.takeWhere(true))
      call.resolve(failure("lost", connection.link.hasTaken(call.offset), text));
    this.onChange(why);
    this.#options.onLost?.(text, connection.health.isSilent);
  }

  #sendWaiting(connection: Connection<undefined>): void {
    for (const [id, call] of [...this.#calls.entries()]) {
      if (call.offset >= 0) continue;
      if (call.isWithdrawn === true) {
        this.#calls.take(id);
        call.resolve(failure("withdrawn", false, `The call to ${this.#name} was withdrawn`));
      } else this.#request(connection, id, call);
    }
  }

  #checkLater(): void {
    const isChecked = this.#check !== undefined && this.#use !== "resting";
    this.#use = "used";
    if (isChecked || this.#closed !== undefined) return;
    this.#check?.cancel();
    this.#connection?.link.takeHeard();
    this.#connection?.health.restartChecks();
    this.#check = this.#env.clock.after(checkEveryMs, this.#checkNow);
  }

  readonly #checkNow = (): void => {
    this.#check = undefined;
    const connection = this.#connection;
    if (connection === undefined || connection.health.isSilent || this.#closed !== undefined) return;
    const { health } = connection;
    if (this.#use === "resting") health.restartChecks();
    const action = health.check(connection.link.takeHeard());
    const { misses } = health;
    if (misses > 0 && this.#calls.size > 0) this.onQuiet();
    const isWatched = misses > 0 || this.#calls.size > 0 || this.#options.keepConnected !== undefined;
    if (action === "redial") {
      connection.ping();
      this.#calls.fellSilent();
      if (this.#calls.size > 0 || this.#options.keepConnected !== undefined)
        this.#dial(this.#connectTimeoutMs);
      this.onSilent();
    } else if (isWatched) {
      if (action === "ping") connection.ping();
      const rests = this.#use !== "used" && misses === 0 && this.#calls.size === 0;
      this.#use = rests ? "resting" : "unused";
      const [{ clock }, pauseMs] = [this.#env, rests ? unusedCheckMs : checkEveryMs];
      const isPeriodic = this.#options.keepConnected !== undefined && misses <= 1;
      this.#check = clock.after(isPeriodic ? coalescedMs(clock, pauseMs) : pauseMs, this.#checkNow);
    }
  };

  /**
   * Called when a connection that had stopped answering answers again. Stops dialling its replacement, and sends the waiting
   * calls.
   */
  #answersAgain(connection: Connection<undefined>): void {
    this.#stopDialling();
    this.#sendWaiting(connection);
    this.#checkLater();
  }

  #stopDialling(): void {
    this.#redial?.cancel();
    this.#redial = undefined;
    this.#attempt?.cancel();
    this.#attempt = undefined;
  }

  /** The callbacks for an established connection. They handle replies, messages from the server, and disconnects. */
  readonly #owner: ConnectionOwner<undefined> = {
    frame: (connection, frame) => {
      if (this.#clusterId !== noId) this.#cluster?.heardOwn();
      if (frame.kind === frameKind.reply) this.#answered(connection, frame);
      else if (frame.kind === frameKind.message && frame.method === method.servers)
        this.#setServers(frame.reader().text(helloServersBytesMax));
      else this.#options.onFrame?.(frame);
    },
    answersAgain: (connection) => this.#answersAgain(connection),
    closed: (connection, closing) => this.#lost(connection, closing),
  };

  #answered(connection: Connection<undefined>, frame: Frame): void {
    // If the call has already timed out, it is no longer in `#calls`, and the reply is ignored.
    const call = this.#calls.take(frame.requestId);
    if (call === undefined) return;
    if (call.offset > this.#answeredOffset) this.#answeredOffset = call.offset;
    const body = frame.body();
    if (this.gate?.repeats(call, body) !== true) return call.resolve({ ok: true, body });
    call.offset = -1;
    this.#request(connection, this.#calls.add(call), call);
  }

  #lost(connection: Connection<undefined>, closing: Closing): void {
    this.#connection = undefined;
    if (this.#closed !== undefined) {
      this.onChange("the client has closed it");
      this.#closed.resolve();
      return;
    }
    const now = this.#env.clock.monotonicMs();
    // Reset the backoff only if the connection lasted a while. Otherwise a peer that accepts connections and closes them
    // at once would be redialled in a tight loop.
    if (now - this.#connectedAt >= stableMs) this.#backoff.reset();
    this.#tellLost(connection, closing.text);
    connection.health.ended(false);
    if (closing.cause === "closed" || now - this.#redialledAtOnceAt < backOffMaxMs) this.#dialLater();
    else this.#dialAtOnce(now);
  }

  /**
   * Redials immediately after a lost connection. This quickly shows whether the server's process has exited: its port is
   * then closed.
   */
  #dialAtOnce(now: number): void {
    if (this.#closed !== undefined || this.#options.keepConnected === undefined) return;
    this.#redialledAtOnceAt = now;
    this.#dial(this.#connectTimeoutMs);
  }

  #dialLater(): void {
    if (this.#closed !== undefined || this.#attempt !== undefined) return;
    const chance = this.#options.keepConnected?.chance;
    // Without the option `keepConnected` (`chance` is then undefined), redial in only one case: calls are waiting on a
    // connection that is still open but no longer answers.
    if (chance === undefined && (this.#connection === undefined || this.#calls.size === 0)) return;
    const mostMs = this.#backoff.next();
    const ms = chance?.int(Math.ceil(mostMs / 2), mostMs) ?? mostMs;
    this.#redial?.cancel();
    this.#redial = this.#env.clock.after(ms, () => this.#dial(this.#connectTimeoutMs));
  }

  /** Encodes `call` as a request frame and schedules a flush. Fails the call if the frame cannot be queued. */
  #request(connection: Connection<undefined>, id: number, call: PendingCall): void {
    call.deadlineAt = call.startedAt + call.timeoutMs;
    if (connection.health.isProbing || this.gate?.holds(call) === true) return;
    const offset = connection.link.outgoingOffset;
    const body = connection.begin(frameKind.request, call.method, id);
    if (body === undefined) {
      this.#calls.take(id);
      call.resolve(
        connection.isOpen
          ? failure("full", false, `${connection.queuedBytes} bytes wait for ${this.#name} already`)
          : failure("lost", false, `The connection to ${this.#name} is being closed`),
      );
      return;
    }
    try {
      const start = body.length;
      call.write(body);
      const length = body.length - start;
      if (length > frameBodyBytesMax) throw tooLarge(length);
    } catch (error) {
      connection.cancel();
      this.#calls.take(id);
      call.reject(error);
      return;
    }
    connection.end();
    call.offset = offset;
    this.#checkLater();
    this.#flushSoon();
  }

  #flushSoon(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#env.clock.soon(() => {
      this.#isFlushScheduled = false;
      this.#connection?.flush();
    });
  }

  /**
   * Whether the call may be waiting for the link, and not for the server. TCP keeps the order, so the link is not to blame
   * once a later request has been answered.
   */
  #isHeldUp({ transferDeadlineAt, offset, startedAt }: PendingCall): boolean {
    if (transferDeadlineAt === undefined || offset <= this.#answeredOffset) return false;
    return this.#connection !== undefined && this.#connection.health.progressAtMs > startedAt;
  }

  /**
   * Another attempt on this link would only queue the same bytes again, so that no attempt would ever be in time. But a
   * reply that will come too late is not awaited, because another server may have a faster link.
   */
  #extend(call: PendingCall): void {
    if (!this.#isHeldUp(call) || this.#connection!.arrivesAfter(call.transferDeadlineAt!)) return;
    call.deadlineAt = Math.min(
      call.transferDeadlineAt!,
      this.#connection!.health.progressAtMs + call.timeoutMs,
    );
  }

  #expired(call: PendingCall): void {
    const { timeoutMs, connectMs } = call;
    const wasSent = call.offset >= 0;
    const isConnected = wasSent || this.isReady;
    const ms = Math.round(isConnected ? timeoutMs : connectMs);
    const text =
      (wasSent ? this.#slowLinkText(call) : this.gate?.delay?.()) ??
      `${this.#name} ${isConnected ? "did not answer" : "has no connection"} within ${ms} ms`;
    call.resolve(failure(isConnected || connectMs === timeoutMs ? "deadline" : "dialling", wasSent, text));
  }

  /** Returns undefined unless the call has run out of time in the middle of a transfer. */
  #slowLinkText(call: PendingCall): string | undefined {
    const connection = this.#connection;
    if (!this.#isHeldUp(call) || connection === undefined) return undefined;
    if (call.deadlineAt - connection.health.progressAtMs > silentChecks * checkEveryMs) return undefined;
    const ms = Math.round(call.deadlineAt - call.startedAt);
    return `${this.#name} did not answer within ${ms} ms, while data was still being transferred; allow a longer timeout`;
  }
}

function foreignText(name: string, found: string, { clusterId }: ExpectedCluster): string {
  return `${name} belongs to cluster ${found}, and this client to cluster ${clusterId}; check the addresses`;
}

const silentText = "nothing arrives on it";

/** An event handler that ignores everything. It is set on connections that `ClientEnd` has abandoned. */
const retired: ConnectionOwner<undefined> = { frame: () => {}, closed: () => {} };

function failure(reason: FailureReason, wasSent: boolean, text: string): CallFailure {
  return { ok: false, reason, wasSent, text };
}

function tooLarge(length: number): KvraftError {
  return new KvraftError(
    "INVALID_ARGUMENT",
    `Cannot send a request of ${length} bytes: at most ${frameBodyBytesMax} are allowed; send less at once`,
  );
}
