import { ServiceError } from "../../api/service-error.ts";
import type { Clock } from "../../env/clock.ts";
import {
  code,
  type EtcdError,
  errors,
  etcdErrorOf,
  isTransient,
  ownError,
} from "../../etcd-format/errors.ts";
import { encode } from "../../etcd-format/wire/encode.ts";
import type { Draft, Message, MessageName } from "../../etcd-format/wire/messages.ts";
import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import { Queue } from "../../lib/queue.ts";
import type { Reservation } from "../../rpc/memory/reservation.ts";
import type { Traffic } from "../../rpc/traffic.ts";
import type { ClientConnection } from "../../service/caller.ts";
import type { KeyValues } from "../../service/key-values.ts";
import type { CallSpan, EtcdHost } from "../../service/port-host.ts";
import { isDecided } from "../../wire/result-status.ts";
import type { Login } from "../../wire/users/login.ts";
import type { ConnectionUse } from "../http1/connection-table.ts";
import { type GrpcCall, type GrpcMethod, isLongLived, type StreamReceiver, useOf } from "./call.ts";
import type { ClientIdentity } from "./logins.ts";
import type { Metadata } from "./metadata.ts";
import type { OutputBudget } from "./output-budget.ts";

/** Carries one call: a stream of HTTP/2, or a request to the JSON gateway. */
export interface Transport {
  readonly client: ClientIdentity;
  /** The connection. Single answers wait while it is backlogged. */
  readonly source: ClientConnection;
  /** The parent reservation from which the call reserves its memory. */
  readonly memory: Reservation;
  readonly metadata: Metadata;
  /** Whether this call should send nothing more. `RunningCall.drained` follows when that may have changed. */
  isBacklogged(): boolean;
  /**
   * Marks the connection as in use, so that it is not closed to admit new ones. Returns an error text if the port is full.
   */
  use(use: ConnectionUse): string | undefined;
  /** Sends a whole response, whose parts have `bytes` together. */
  send(parts: readonly Bytes[], bytes: number): void;
  /** Begins a response of this size. */
  begin(bytes: number): void;
  write(part: Bytes): void;
  end(error: EtcdError | undefined): void;
  /** Stops and resumes the reading of requests. */
  throttle(isThrottled: boolean): void;
}

export interface CallOwner {
  readonly host: EtcdHost;
  readonly budget: OutputBudget;
  readonly traffic: Traffic;
  readonly ids: { readonly clusterId: bigint; readonly memberId: bigint };
  loginOf(method: GrpcMethod, call: RunningCall): Login | undefined | Promise<Login | undefined>;
  isLeaderless(timeouts: number): boolean;
  /** Logs an unexpected error, and returns what the client is told. */
  bug(error: unknown): EtcdError;
  ended(call: RunningCall, code: number): void;
}

/** etcd gives up on a request after this many ms, whatever its client allows. */
export const timeoutMsMax = 7_000;
/** About how many bytes of memory a call takes besides its messages. */
const callBytes = 2048;

interface Request {
  readonly message: Message<MessageName>;
  readonly memory: Reservation;
}

/** Runs one call of a method: finds its user, hands it the requests in order, and ends it once. */
export class RunningCall implements GrpcCall {
  readonly host: EtcdHost;
  readonly db: KeyValues;
  readonly source: ClientConnection;
  readonly timeoutMs: number;
  readonly transport: Transport;
  readonly span: CallSpan | undefined;
  /** Released when the call ends. */
  readonly memory: Reservation;
  login: Login | undefined;
  isStranger = false;
  requestBytes = 0;
  readonly protocol = "etcd";
  key: Bytes | undefined;
  rangeEnd = emptyBytes;
  isWrite = false;
  movedBytes = 0;
  otherBytes = 0;
  isGone = false;
  readonly #calls: CallOwner;
  readonly method: GrpcMethod;
  readonly arrivedMs: number;
  readBeganMs: number | undefined;
  #requests: Queue<Request> | undefined;
  #receiver: StreamReceiver<MessageName> | undefined;
  #isBusy = false;
  #hasAllRequests = false;
  #holdsPassword = false;
  #cleanups: Set<() => void | Promise<void>> | undefined;
  #wakeAtRoom: (() => void) | undefined;

  constructor(
    calls: CallOwner,
    db: KeyValues,
    method: GrpcMethod,
    transport: Transport,
    span: CallSpan | undefined,
  ) {
    this.#calls = calls;
    this.host = calls.host;
    this.db = db;
    this.method = method;
    this.transport = transport;
    this.span = span;
    const { timeoutMs } = transport.metadata;
    this.timeoutMs = Math.min(timeoutMs ?? timeoutMsMax, timeoutMsMax);
    this.arrivedMs = this.clock.monotonicMs();
    this.memory = transport.memory.reserve(callBytes);
    this.source = "answer" in method ? transport.source : new StreamSource(this);
    if (timeoutMs === undefined || !isLongLived(method)) return;
    const deadline = this.clock.after(timeoutMs, () => this.fail(errors.deadline));
    this.atEnd(() => deadline.cancel());
  }

  get clock(): Clock {
    return this.host.env.clock;
  }

  get settings(): EtcdHost["settings"] {
    return this.host.settings;
  }

  get budget(): OutputBudget {
    return this.#calls.budget;
  }

  get client(): ClientIdentity {
    return this.transport.client;
  }

  get metadata(): Metadata {
    return this.transport.metadata;
  }

  // ---- What the transport calls ----

  received(message: Message<MessageName>, bytes: number): void {
    if (this.isGone) return;
    this.#calls.traffic.received(bytes);
    if (this.span !== undefined) this.span.requestBytes += bytes;
    if (!("open" in this.method)) {
      if (this.#isBusy)
        return this.fail(ownError(code.internal, "the call has more than one request; send one"));
      this.#isBusy = true;
      this.requestBytes = this.movedBytes = bytes;
      this.memory.resize(callBytes + bytes);
      return void this.#run(message);
    }
    this.#requests ??= new Queue();
    this.#requests.push({ message, memory: this.memory.reserve(callBytes + bytes) });
    if (this.#isBusy) this.transport.throttle(true);
    else void this.#drain();
  }

  receivedAll(): void {
    this.#hasAllRequests = true;
    if (this.#isBusy) return;
    if ("open" in this.method) void this.#drain();
    else this.fail(ownError(code.internal, "the call has no request; send one"));
  }

  /** The client has read some bytes. */
  drained(): void {
    if (this.isGone || this.transport.isBacklogged()) return;
    if (this.source !== this.transport.source) this.db.hasRoomAgain(this.source);
    this.#wakeAtRoom?.();
  }

  /** The client has cancelled the call, or its connection is closed. */
  cancelled(): void {
    if (this.isGone) return;
    this.#countLoad();
    this.#close(errors.canceled);
  }

  // ---- What the method calls ----

  header(revision: number): Draft<"ResponseHeader"> {
    const { clusterId, memberId } = this.#calls.ids;
    if (this.isStranger) return { clusterId, memberId };
    return { clusterId, memberId, revision, raftTerm: this.db.term };
  }

  encode(draft: Draft<MessageName>): Bytes {
    return encode(this.method.output, draft);
  }

  send(draft: Draft<MessageName>, parts: readonly Bytes[] = []): void {
    const head = this.encode(draft);
    this.sendEncoded(parts.length === 0 ? [head] : [head, ...parts]);
  }

  sendEncoded(parts: readonly Bytes[]): void {
    let bytes = 0;
    for (let at = 0; at < parts.length; at++) bytes += parts[at]!.length;
    this.#countResponse(bytes);
    if (!this.isGone) this.transport.send(parts, bytes);
  }

  begin(bytes: number): void {
    this.#countResponse(bytes);
    if (!this.isGone) this.transport.begin(bytes);
  }

  write(part: Bytes): void {
    if (!this.isGone && part.length > 0) this.transport.write(part);
  }

  async room(): Promise<void> {
    while (!this.isGone && this.transport.isBacklogged())
      await new Promise<void>((resolve) => {
        this.#wakeAtRoom = resolve;
      });
    if (this.isGone) throw errors.canceled;
  }

  async pause(ms?: number): Promise<void> {
    await new Promise<void>((resolve) =>
      ms === undefined ? this.clock.soon(resolve) : this.clock.after(ms, resolve),
    );
    if (this.isGone) throw errors.canceled;
  }

  fail(error: unknown): void {
    const known = etcdErrorOf(error, this.login !== undefined) ?? this.#calls.bug(error);
    if (this.isGone) return;
    this.#measure(error instanceof ServiceError ? error : undefined);
    const lacksLeader =
      error instanceof ServiceError &&
      error.status === "ErrWrongLeader" &&
      (this.host.services.member?.db.cannotForward ||
        (this.transport.metadata.needsLeader && this.#calls.isLeaderless(1)));
    this.#close(lacksLeader ? errors.noLeader : known);
  }

  atEnd(cleanup: () => void | Promise<void>): () => void {
    if (this.isGone) {
      void cleanup();
      return () => {};
    }
    this.#cleanups ??= new Set();
    this.#cleanups.add(cleanup);
    return () => this.#cleanups?.delete(cleanup);
  }

  async #run(request: Message<MessageName>): Promise<void> {
    const method = this.method;
    try {
      const login = this.#calls.loginOf(method, this);
      this.login = login instanceof Promise ? await login : login;
      // A write that was cancelled during the login must not follow the next writes of its client.
      if (this.isGone) return;
      this.#notePasswordUse();
      if (this.isStranger) this.#admit();
      if ("answer" in method) {
        const response = await method.answer(this, request);
        if (response !== undefined) this.send(response);
      } else if ("stream" in method) await method.stream(this, request);
      this.#succeed();
    } catch (error) {
      this.fail(error);
    }
  }

  #notePasswordUse(): void {
    const uses = this.login && !this.#holdsPassword && this.host.services.member?.passwordUses;
    if (!uses) return;
    this.#holdsPassword = isLongLived(this.method);
    if (this.#holdsPassword) this.atEnd(uses.hold(this.login, this.client.remote));
    else uses.note(this.login, this.client.remote);
  }

  async #drain(): Promise<void> {
    const method = this.method;
    if (!("open" in method)) return;
    this.#isBusy = true;
    try {
      while (!this.isGone && (this.#receiver === undefined || this.#requests?.length)) {
        // Users may be turned on, and a token may expire, while the stream is open.
        const login = this.#calls.loginOf(method, this);
        this.login =
          login instanceof Promise
            ? await login.catch((error: unknown) => asExpired(error, this.#receiver !== undefined))
            : login;
        if (this.isGone) return;
        this.#notePasswordUse();
        if (this.isStranger) this.#admit();
        this.#receiver ??= method.open(this);
        if (!this.#requests?.length) break;
        const { message, memory } = this.#requests.shift();
        memory.release();
        // Await only a real promise. A needless wait would let a later call on the connection overtake this request.
        const received = this.#receiver.receive(message);
        if (received !== undefined) await received;
      }
      if (this.isGone) return;
      this.#isBusy = this.#hasAllRequests;
      if (!this.#hasAllRequests) return this.transport.throttle(false);
      await this.#receiver!.ended();
      this.#succeed();
    } catch (error) {
      this.fail(error);
    }
  }

  /** With a valid login, takes a place for calls. Throws an EtcdError if the port has none. */
  #admit(): void {
    if (this.login === undefined || this.login === expiredLogin) return;
    this.isStranger = false;
    const problem = this.transport.use(useOf(this.method));
    if (problem !== undefined) throw ownError(code.unavailable, problem);
  }

  #countResponse(bytes: number): void {
    this.movedBytes += bytes;
    if (this.isGone) return;
    this.#calls.traffic.sent(bytes);
    if (this.span !== undefined) this.span.responseBytes += bytes;
  }

  #succeed(): void {
    if (this.isGone) return;
    this.#measure(undefined);
    this.#close(undefined);
  }

  #measure(error: ServiceError | undefined): void {
    const { kind } = this.method;
    const refusal = error === undefined || isDecided(error.status) ? undefined : error.status;
    if (kind !== undefined) this.host.services.requestEnded(kind, this, refusal);
    else this.#countLoad();
  }

  /** Counts the load of a call that the latency metrics omit, such as a list that its client has cancelled. */
  #countLoad(): void {
    if (this.key !== undefined) this.host.services.counter?.ended(this, this.clock.monotonicMs());
  }

  #close(error: EtcdError | undefined): void {
    this.memory.release();
    this.isGone = true;
    const pending = this.#cleanups && [...this.#cleanups].flatMap((cleanup) => cleanup() ?? []);
    if (this.source !== this.transport.source) this.db.left(this.source);
    this.#wakeAtRoom?.();
    if (pending?.length) void Promise.allSettled(pending).then(() => this.#end(error));
    else this.#end(error);
  }

  #end(error: EtcdError | undefined): void {
    this.#calls.ended(this, error?.code ?? code.ok);
    this.transport.end(error);
  }
}

const expiredLogin: Login = { principal: 0, userGeneration: 0, expiresMs: 0 };

/** An invalid token does not end a stream. The service refuses each request of it that needs a user. */
function asExpired(error: unknown, isOpen: boolean): Login {
  // Without a leader, the refusal of a token counts as transient.
  if (error !== errors.invalidToken && !(isOpen && isTransient(error))) throw error;
  return expiredLogin;
}

/** A stream is a source of its own, so that a client that reads only some of its streams holds up only the others. */
class StreamSource implements ClientConnection {
  readonly remote: string;
  readonly memory: Reservation;
  readonly #call: RunningCall;

  constructor(call: RunningCall) {
    this.#call = call;
    this.remote = call.client.remote;
    this.memory = call.memory;
  }

  get isOpen(): boolean {
    return !this.#call.isGone;
  }

  isBacklogged(): boolean {
    return this.#call.transport.isBacklogged();
  }
}
