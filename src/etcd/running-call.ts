import type { EtcdSettings } from "../config/etcd-settings.ts";
import type { Clock } from "../env/clock.ts";
import { isDecided } from "../kv/result-status.ts";
import type { Login } from "../kv/users/login.ts";
import { Queue } from "../lib/queue.ts";
import type { Source } from "../service/caller.ts";
import type { KeyValues } from "../service/key-values.ts";
import { ServiceError } from "../service/service-error.ts";
import type { Call, Method, Part, Receiver } from "./call.ts";
import { code, type EtcdError, errors, etcdErrorOf, ownError } from "./errors.ts";
import type { EtcdHost } from "./etcd-host.ts";
import type { Client } from "./logins.ts";
import type { Draft, Message, MessageName } from "./wire/messages.ts";

/** Carries one call: a stream of HTTP/2, a request to the JSON gateway, or a test's stand-in. */
export interface Carrier {
  readonly format: Call["format"];
  readonly client: Client;
  /** The connection. Single answers wait while it is backlogged. */
  readonly source: Source;
  readonly token: string | undefined;
  readonly timeoutMs: number | undefined;
  /** Whether the client wants an error rather than a member that is cut off from the leader. */
  readonly needsLeader: boolean;
  /** The bytes of this call that the client has not read yet. */
  readonly unsentBytes: number;
  encode(name: MessageName, draft: Draft<MessageName>): Part;
  /** Sends the parts as one response. With `isLast`, `end` follows at once. */
  send(parts: readonly Part[], isLast: boolean): void;
  end(error: EtcdError | undefined): void;
  /** Stops and resumes the reading of requests. */
  throttle(isThrottled: boolean): void;
}

export interface CallOwner {
  readonly host: EtcdHost;
  readonly ids: { readonly clusterId: bigint; readonly memberId: bigint };
  loginOf(method: Method, call: RunningCall): Login | undefined | Promise<Login | undefined>;
  /** Logs an unexpected error, and returns what the client is told. */
  bug(error: unknown): EtcdError;
  ended(call: RunningCall, code: number): void;
}

/** etcd gives up on a request after this many ms, whatever its client allows. */
const timeoutMsMax = 7_000;
/** A stream gets no further response while this many bytes of it are unsent. */
const streamBytesMax = 256 * 1024;
/** About how many bytes of memory a call takes besides its messages. */
const callBytes = 2048;

interface Request {
  readonly message: Message<MessageName>;
  readonly bytes: number;
}

/** Runs one call of a method: finds its user, hands it the requests in order, and ends it once. */
export class RunningCall implements Call {
  readonly host: EtcdHost;
  readonly db: KeyValues;
  readonly source: Source;
  readonly timeoutMs: number;
  readonly carrier: Carrier;
  login: Login | undefined;
  requestBytes = 0;
  isGone = false;
  readonly #calls: CallOwner;
  readonly #method: Method;
  readonly #arrivedMs: number;
  #requests: Queue<Request> | undefined;
  #receiver: Receiver<MessageName> | undefined;
  #isBusy = false;
  #hasAllRequests = false;
  #parts: Part[] = [];
  #keptBytes = 0;
  #heldBytes = 0;
  #cleanups: Set<() => void> | undefined;
  #wakeAtRoom: (() => void) | undefined;

  constructor(calls: CallOwner, db: KeyValues, method: Method, carrier: Carrier) {
    this.#calls = calls;
    this.host = calls.host;
    this.db = db;
    this.#method = method;
    this.carrier = carrier;
    this.timeoutMs = Math.min(carrier.timeoutMs ?? timeoutMsMax, timeoutMsMax);
    this.#arrivedMs = this.clock.monotonicMs();
    this.source = "answer" in method ? carrier.source : new StreamSource(this);
    this.hold(callBytes);
  }

  get clock(): Clock {
    return this.host.env.clock;
  }

  get settings(): EtcdSettings {
    return this.host.settings;
  }

  get format(): Call["format"] {
    return this.carrier.format;
  }

  get client(): Client {
    return this.carrier.client;
  }

  // ---- What the carrier calls ----

  received(message: Message<MessageName>, bytes: number): void {
    if (this.isGone) return;
    this.hold(bytes);
    if (!("open" in this.#method)) {
      if (this.#isBusy)
        return this.fail(ownError(code.internal, "the call has more than one request; send one"));
      this.#isBusy = true;
      this.requestBytes = bytes;
      return void this.#run(message);
    }
    this.#requests ??= new Queue();
    this.#requests.push({ message, bytes: bytes + callBytes });
    this.hold(callBytes);
    if (this.#isBusy) this.carrier.throttle(true);
    else void this.#drain();
  }

  receivedAll(): void {
    this.#hasAllRequests = true;
    if (this.#isBusy) return;
    if ("open" in this.#method) void this.#drain();
    else this.fail(ownError(code.internal, "the call has no request; send one"));
  }

  /** The client has read some bytes. */
  drained(): void {
    if (this.source === this.carrier.source || this.source.isBacklogged()) return;
    this.db.hasRoomAgain(this.source);
    this.#wakeAtRoom?.();
  }

  /** The client has cancelled the call, or its connection is closed. */
  cancelled(): void {
    if (!this.isGone) this.#close(code.canceled);
  }

  // ---- What the method calls ----

  header(revision: number): Draft<"ResponseHeader"> {
    const { clusterId, memberId } = this.#calls.ids;
    return { clusterId, memberId, revision: BigInt(revision), raftTerm: BigInt(this.db.term) };
  }

  encode(draft: Draft<MessageName>): Part {
    return this.carrier.encode(this.#method.output, draft);
  }

  keep(part: Part): void {
    const bytesMax = this.host.limits.clientBytes / 2;
    if (this.#keptBytes + part.bytes > bytesMax)
      throw ownError(
        code.resourceExhausted,
        `the response has more than ${bytesMax} bytes; ask for less, or raise limits.clientBytes`,
      );
    this.#parts.push(part);
    this.#keptBytes += part.bytes;
    this.hold(part.bytes);
  }

  send(draft: Draft<MessageName>, isLast = false): void {
    if (this.isGone) return;
    const parts = this.#parts;
    this.#parts = [];
    this.hold(-this.#keptBytes);
    this.#keptBytes = 0;
    parts.push(this.encode(draft));
    this.carrier.send(parts, isLast);
  }

  async room(): Promise<void> {
    while (!this.isGone && this.source.isBacklogged())
      await new Promise<void>((resolve) => {
        this.#wakeAtRoom = resolve;
      });
    if (this.isGone) throw errors.canceled;
  }

  async pause(): Promise<void> {
    await new Promise<void>((resolve) => this.clock.soon(resolve));
    if (this.isGone) throw errors.canceled;
  }

  fail(error: unknown): void {
    const known = etcdErrorOf(error, this.login !== undefined) ?? this.#calls.bug(error);
    if (this.isGone) return;
    this.#measure(error instanceof ServiceError ? error : undefined);
    this.#close(known.code);
    this.carrier.end(known);
  }

  atEnd(cleanup: () => void): () => void {
    if (this.isGone) {
      cleanup();
      return () => {};
    }
    this.#cleanups ??= new Set();
    this.#cleanups.add(cleanup);
    return () => this.#cleanups?.delete(cleanup);
  }

  async #run(request: Message<MessageName>): Promise<void> {
    const method = this.#method;
    try {
      const login = this.#calls.loginOf(method, this);
      this.login = login instanceof Promise ? await login : login;
      if ("answer" in method) this.send(await method.answer(this, request), true);
      else if ("stream" in method) await method.stream(this, request);
      this.#succeed();
    } catch (error) {
      this.fail(error);
    }
  }

  async #drain(): Promise<void> {
    const method = this.#method;
    if (!("open" in method)) return;
    this.#isBusy = true;
    try {
      while (!this.isGone && (this.#receiver === undefined || this.#requests?.length)) {
        // Users may be turned on while the stream is open.
        this.login ??= await this.#calls.loginOf(method, this);
        if (this.isGone) return;
        this.#receiver ??= method.open(this);
        if (!this.#requests?.length) break;
        const { message, bytes } = this.#requests.shift();
        this.hold(-bytes);
        await this.#receiver.receive(message);
      }
      if (this.isGone) return;
      this.carrier.throttle(false);
      this.#isBusy = this.#hasAllRequests;
      if (!this.#hasAllRequests) return;
      await this.#receiver!.ended();
      this.#succeed();
    } catch (error) {
      this.fail(error);
    }
  }

  #succeed(): void {
    if (this.isGone) return;
    this.#measure(undefined);
    this.#close(code.ok);
    this.carrier.end(undefined);
  }

  #measure(error: ServiceError | undefined): void {
    const { kind } = this.#method;
    const refusal = error === undefined || isDecided(error.status) ? undefined : error.status;
    if (kind !== undefined)
      this.host.gateway.requestEnded("etcd", kind, this.#arrivedMs, this.client.remote, refusal);
  }

  /** Counts memory of this call for its connection, until the call ends. */
  hold(bytes: number): void {
    if (this.isGone) return;
    this.#heldBytes += bytes;
    this.carrier.source.hold(bytes);
  }

  #close(status: number): void {
    this.hold(-this.#heldBytes);
    this.isGone = true;
    this.#calls.ended(this, status);
    if (this.#cleanups !== undefined) for (const cleanup of this.#cleanups) cleanup();
    if (this.source !== this.carrier.source) this.db.left(this.source);
    this.#wakeAtRoom?.();
  }
}

/** A stream is a source of its own, so that a client that reads only some of its streams holds up only the others. */
class StreamSource implements Source {
  readonly remote: string;
  readonly #call: RunningCall;

  constructor(call: RunningCall) {
    this.#call = call;
    this.remote = call.client.remote;
  }

  get isOpen(): boolean {
    return !this.#call.isGone;
  }

  isBacklogged(): boolean {
    return this.#call.carrier.unsentBytes > streamBytesMax;
  }

  hold(bytes: number): void {
    this.#call.hold(bytes);
  }
}
