import type { AdminCall } from "../../api/call.ts";
import { adminReplyOf, type Failure, replyOf } from "../../api/call-reply.ts";
import type { Result } from "../../kv/result.ts";
import { AssertionError } from "../../lib/assert.ts";
import { type Bytes, copyBytes, ownedBytes } from "../../lib/bytes.ts";
import { type ByteReader, ByteWriter, DecodeError } from "../../lib/codec.ts";
import { messageOf } from "../../lib/error.ts";
import type { NodeId } from "../../raft/types.ts";
import { method } from "../../rpc/method.ts";
import type { CallResult, PendingCall } from "../../rpc/pending-calls.ts";
import { encodeRequestHead, isForwarded, withLife } from "../../rpc/request.ts";
import { largeFrameBytesMin, silentLeaderMs } from "../../rpc/wire-limits.ts";
import {
  type Caller,
  type KeyRead,
  type PageRead,
  type Read,
  type ReadHead,
  writeIdOf,
} from "../../service/caller.ts";
import type { Forwarding, OnIndex } from "../../service/forwarding.ts";
import type { MemberCaller, MemberLeader } from "../../service/members/member-caller.ts";
import type { SessionStamp } from "../../wire/command-head.ts";
import { decodeKeyRecord } from "../../wire/key-record.ts";
import { encodeRangeRead } from "../../wire/range-read.ts";
import { clusterLogin, type Login } from "../../wire/users/login.ts";

export interface ForwarderOptions {
  /** Returns the id of the leader. Undefined when this node knows no leader, or when it leads itself. */
  readonly leader: () => NodeId | undefined;
  /** Sends a request to the node `to`, over the connection for large messages (purpose `bulk`). */
  readonly request: (to: NodeId, call: PendingCall) => void;
}

/**
 * Forwards requests of clients to the leader, and passes the answers back. A request makes at most one such hop: if the
 * receiver is no longer the leader, it refuses the request instead of forwarding it again.
 */
export class Forwarder implements Forwarding, MemberLeader {
  /** The answer to the last large write that was repeated. It may have come between two attempts of its client. */
  lastRepeated: { readonly id: string; readonly result: Result } | undefined;
  readonly #options: ForwarderOptions;
  #count = 0;
  /** The forwarded writes that have a session, by `writeIdOf`. */
  readonly #writes = new Map<string, CommandCall>();

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  /** The number of forwarded requests that the leader has not answered yet. */
  get count(): number {
    return this.#count;
  }

  get knowsLeader(): boolean {
    return this.#options.leader() !== undefined;
  }

  /**
   * Forwards a command to the leader. Refuses it with ErrWrongLeader if `caller.mayForward` is false or no leader is known.
   * `command` is the encoded command, a view into the receive buffer `chunk`.
   *
   * A client repeats a write that takes long. On a slow link, each copy would delay the next one further, so a new attempt
   * waits for the answer to the copy that is under way.
   */
  propose(
    caller: Caller,
    command: Bytes,
    chunk: Bytes,
    session?: SessionStamp,
    survivesLeader = false,
  ): void {
    const leader = caller.mayForward ? this.#options.leader() : undefined;
    if (leader === undefined) return caller.refused("ErrWrongLeader", "This node does not lead");
    const id = session && writeIdOf(caller, session);
    if (id !== undefined && id === this.lastRepeated?.id) return caller.done(this.lastRepeated.result);
    const earlier = id === undefined ? undefined : this.#writes.get(id);
    if (earlier?.leader === leader) return earlier.continueFor(caller);
    const call = new CommandCall(this, caller, command, leader, id);
    call.endsWithLeader = survivesLeader;
    if (id !== undefined) this.#writes.set(id, call);
    this.#send(leader, call);
    // If the call was not sent yet (`offset` is negative), it waits for a connection to the leader. `command` is a view into
    // `chunk`, so it would keep that whole buffer in memory during the wait. To avoid this, copy the command if it is much
    // smaller than the buffer.
    if (call.offset < 0) call.bytes = ownedBytes(command, chunk);
  }

  /**
   * Forwards `read` to the leader. Called when this node lags too far behind to answer the read itself.
   *
   * A read of type "index" is refused instead. It is a ReadIndex request from a follower that mistakes this node for the
   * leader.
   */
  read(read: Read): void {
    if (read.type === "transaction" || read.type === "query") {
      const { bytes } = read;
      return this.propose(read, bytes, bytes, undefined, true);
    }
    if (read.type === "index") return read.refused("ErrWrongLeader", "This node is behind");
    const leader = this.#options.leader();
    if (leader === undefined)
      return read.refused("ErrWrongLeader", "This node is behind, and knows no leader");
    this.#send(leader, read.type === "page" ? new PageCall(this, read) : new KeyCall(this, read));
  }

  /** Asks the leader which log index this node must have applied before it answers a read. */
  readIndex(onResult: OnIndex, skipsSource: boolean): void {
    const leader = this.#options.leader();
    if (leader === undefined) return onResult(undefined, "No leader is known");
    this.#send(leader, new IndexCall(this, onResult, skipsSource));
  }

  /** Forwards a call to the leader, and passes the reply unchanged to `onResult`. The leader must be known. */
  relay(number: number, body: Bytes, caller: RelayedCaller, onResult: (result: CallResult) => void): void {
    this.#send(this.#options.leader()!, new RelayedCall(this, number, copyBytes(body), caller, onResult));
  }

  askLeader<Request>(caller: MemberCaller, call: AdminCall<Request, void>, request: Request): void {
    if (!this.knowsLeader) return caller.refused("ErrWrongLeader", "No leader is known");
    const body = new ByteWriter();
    call.request.write(body, request);
    this.relay(call.id, body.view(), caller, (result) => {
      const reply = replyOf(result, unread);
      if (reply.kind === "answer") caller.answered();
      else passFailure(caller, reply);
    });
  }

  /** Called when a forwarded request has received its reply or has failed. */
  ended(call: ForwardedCall): void {
    this.#count--;
    if (call.id !== undefined && this.#writes.get(call.id) === call) this.#writes.delete(call.id);
  }

  #send(leader: NodeId, call: PendingCall): void {
    this.#count++;
    this.#options.request(leader, call);
  }
}

/** A forwarded request that waits for its reply. */
abstract class ForwardedCall implements PendingCall {
  abstract readonly method: number;
  /** Only a write with a session has an id. */
  readonly id: string | undefined;
  readonly timeoutMs: number;
  startedAt = 0;
  deadlineAt = 0;
  offset = -1;
  endsWithLeader = true;
  protected readonly forwarder: Forwarder;
  /** The login of the original client. The leader checks the forwarded request against this user's permissions. */
  readonly #login: Login | undefined;

  constructor(forwarder: Forwarder, timeoutMs: number, login: Login | undefined, id?: string) {
    this.id = id;
    this.#login = login;
    this.forwarder = forwarder;
    this.timeoutMs = Math.max(1, timeoutMs);
  }

  get connectMs(): number {
    return this.timeoutMs;
  }

  write(body: ByteWriter): void {
    encodeRequestHead(body, this.timeoutMs, isForwarded, this.#login?.principal, this.#login?.userGeneration);
    this.writeArguments(body);
  }

  resolve(result: CallResult): void {
    this.forwarder.ended(this);
    try {
      this.answered(result);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      const text = `its reply cannot be read: ${error.message}`;
      this.answered({ ok: false, reason: "lost", wasSent: true, text });
    }
  }

  /**
   * Called when the request to the leader could not be encoded. Treats the error like a connection that failed before
   * anything was sent. Exception: an AssertionError means a bug, so it is rethrown and ends the process.
   */
  reject(error: unknown): void {
    if (error instanceof AssertionError) throw error;
    const text = `the request could not be sent: ${messageOf(error)}`;
    this.resolve({ ok: false, reason: "lost", wasSent: false, text });
  }

  protected abstract writeArguments(body: ByteWriter): void;
  protected abstract answered(result: CallResult): void;
}

type RelayedCaller = Pick<Caller, "remainingMs" | "login">;

/** A decoder that returns an answer's payload undecoded, for the receiver to read. */
const unread = { read: (payload: ByteReader): ByteReader => payload };

function textOf({ code, text }: Failure): string {
  return code === "Unreachable" ? `The leader did not answer: ${text}` : text;
}

function passFailure(caller: Pick<Caller, "refused" | "unknown">, failure: Failure): void {
  const { code, mayBeProposed, timeMs: leaseMs, oldestRevision, reason } = failure;
  const status = code === "Unreachable" ? "ErrWrongLeader" : code;
  if (mayBeProposed) caller.unknown(textOf(failure));
  else caller.refused(status, textOf(failure), { leaseMs, oldestRevision, reason });
}

class CommandCall extends ForwardedCall {
  readonly method = method.propose;
  bytes: Bytes;
  readonly leader: NodeId;
  #caller: Caller;
  #isRepeated = false;

  constructor(forwarder: Forwarder, caller: Caller, bytes: Bytes, leader: NodeId, id: string | undefined) {
    super(forwarder, caller.remainingMs, caller.login, id);
    this.#caller = caller;
    this.bytes = bytes;
    this.leader = leader;
  }

  /** A client with a session keeps its own time, and its next attempt needs this call as long as the bytes move. */
  get transferDeadlineAt(): number | undefined {
    return this.id === undefined ? undefined : Number.POSITIVE_INFINITY;
  }

  /** Gives the answer to a later attempt of the same write. */
  continueFor(caller: Caller): void {
    const earlier = this.#caller;
    this.#caller = caller;
    this.#isRepeated = true;
    earlier.unknown("The client has sent the write again");
  }

  protected writeArguments(body: ByteWriter): void {
    body.raw(this.bytes);
  }

  protected answered(result: CallResult): void {
    const reply = replyOf(result, unread);
    if (reply.kind === "failure") return passFailure(this.#caller, reply);
    const { status, revision } = reply;
    const answer = { status, revision, payload: reply.status === "OK" ? reply.payload.rest() : reply.rest };
    if (this.#isRepeated && this.bytes.length >= largeFrameBytesMin)
      this.forwarder.lastRepeated = { id: this.id!, result: answer };
    this.#caller.done(answer);
  }
}

/** A forwarded read. */
abstract class ReadCall<Forwarded extends KeyRead | PageRead> extends ForwardedCall {
  protected readonly read: Forwarded;

  constructor(forwarder: Forwarder, read: Forwarded) {
    super(forwarder, read.remainingMs, read.login);
    this.read = read;
  }

  protected answered(result: CallResult): void {
    const reply = replyOf(result, unread);
    if (reply.kind === "answer")
      return this.found(reply.status === "OK" ? reply.payload : undefined, { revision: reply.revision });
    // If a retry cannot help, pass the leader's refusal on. Otherwise send ErrWrongLeader, so that the client retries.
    // A retry can help after NoKeyValue: this leader could not decode the read, but the next leader may run a newer release.
    if (!reply.retryable && reply.code !== "NoKeyValue") passFailure(this.read, reply);
    else this.read.refused("ErrWrongLeader", textOf(reply));
  }

  /** Relays the leader's answer to the client that sent the read. A key that does not exist has no payload. */
  protected abstract found(payload: ByteReader | undefined, head: ReadHead): void;
}

class KeyCall extends ReadCall<KeyRead> {
  readonly method = method.get;

  protected writeArguments(body: ByteWriter): void {
    body.u8(this.read.wantsRecord ? withLife : 0);
    body.bytes(this.read.key);
  }

  protected found(payload: ByteReader | undefined, head: ReadHead): void {
    const { read } = this;
    if (payload === undefined) read.value(undefined, head);
    else if (read.wantsRecord) read.record(decodeKeyRecord(payload), head);
    else read.value(payload.bytes(), head);
  }
}

class PageCall extends ReadCall<PageRead> {
  readonly method = method.range;

  protected writeArguments(body: ByteWriter): void {
    encodeRangeRead(body, this.read.range);
  }

  protected found(payload: ByteReader | undefined, head: ReadHead): void {
    if (payload === undefined) throw new DecodeError("it has no page");
    this.read.page(head, (answer) => answer.raw(payload.rest()));
  }
}

class IndexCall extends ForwardedCall {
  readonly method = method.readIndex;
  readonly #onResult: OnIndex;
  readonly #skipsSource: boolean;

  constructor(forwarder: Forwarder, onResult: OnIndex, skipsSource: boolean) {
    super(forwarder, indexMsMax, clusterLogin);
    this.#onResult = onResult;
    this.#skipsSource = skipsSource;
  }

  protected writeArguments(body: ByteWriter): void {
    if (this.#skipsSource) body.u8(1);
  }

  protected answered(result: CallResult): void {
    const reply = adminReplyOf(result, unread);
    if (reply.kind === "failure")
      return this.#onResult(
        undefined,
        textOf(reply),
        0,
        reply.code === "Unreachable" ? undefined : reply.code,
      );
    const { payload } = reply;
    this.#onResult(payload.varint(), "", payload.remaining > 0 ? payload.varint() : 0);
  }
}

/** An administrative call. It may have many seconds, and must not spend them on a leader that has been replaced. */
class RelayedCall extends ForwardedCall {
  readonly method: number;
  readonly silentMs = silentLeaderMs;
  /** The old leader answers a transfer when its successor leads. */
  override endsWithLeader = false;
  readonly #body: Bytes;
  readonly #onResult: (result: CallResult) => void;

  constructor(
    forwarder: Forwarder,
    number: number,
    body: Bytes,
    { remainingMs, login }: RelayedCaller,
    onResult: (result: CallResult) => void,
  ) {
    super(forwarder, remainingMs, login);
    this.method = number;
    this.#body = body;
    this.#onResult = onResult;
  }

  override get connectMs(): number {
    return Math.min(this.timeoutMs, silentLeaderMs);
  }

  protected writeArguments(body: ByteWriter): void {
    body.raw(this.#body);
  }

  protected answered(result: CallResult): void {
    this.#onResult(result);
  }
}

/**
 * The timeout of a `readIndex` request to the leader, in ms. To answer, the leader needs only one round trip to a quorum. If
 * the answer takes longer than this, the leader has probably changed.
 */
const indexMsMax = 1_000;
