import { adminCallsById } from "../../api/admin-calls.ts";
import type { Result } from "../../kv/result.ts";
import { type Bytes, emptyBytes, ownedBytes } from "../../lib/bytes.ts";
import { ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import type { Connection } from "../../rpc/connection.ts";
import type { Frame } from "../../rpc/frame.ts";
import { method } from "../../rpc/method.ts";
import {
  decodeRequestHead,
  isForwarded,
  isStale,
  mayForward,
  type RequestHead,
  withLife,
} from "../../rpc/request.ts";
import { takenBranchesOf, wrappedIn } from "../../service/activity/conflicts.ts";
import type { MeteredRequest } from "../../service/activity/metered-request.ts";
import type { Caller, IndexRead, KeyRead, PageRead, ReadHead, RefusalFacts } from "../../service/caller.ts";
import type { RequestProcessor } from "../../service/request-processor.ts";
import { decodeCommand, levelOfType } from "../../wire/command.ts";
import { isTagged } from "../../wire/command-tag.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";
import { minSupportedLevel, minSupportedRelease } from "../../wire/feature-level.ts";
import { encodeKeyRecord, type KeyRecord } from "../../wire/key-record.ts";
import type { LogCommand } from "../../wire/log-command.ts";
import { decodeRangeRead, isList, type RangeRead } from "../../wire/range-read.ts";
import { isDecided, type Status } from "../../wire/result-status.ts";
import type { Login } from "../../wire/users/login.ts";
import { type ConnectionInfo, senderOf } from "./connection-info.ts";
import type { Replies, ReplyTo } from "./replies.ts";

export interface ClientRequestsOptions {
  readonly service: RequestProcessor;
  readonly replies: Replies;
  /** The highest feature level that this node supports. Commands that need a higher one are refused. */
  readonly level: FeatureLevel;
  /** Whether this node leads and has applied all entries of earlier leaders. */
  readonly isReady: () => boolean;
  /** Handles the requests that are not about keys. Throws DecodeError. */
  readonly others: (replyTo: ReplyTo, head: RequestHead, reader: ByteReader) => void;
}

/**
 * Decodes the requests for keys, calls the service for them, and encodes the answers. The requests come from
 * clients, and from members that forward requests of their clients.
 */
export class ClientRequests {
  readonly #options: ClientRequestsOptions;
  readonly #replies: Replies;

  constructor(options: ClientRequestsOptions) {
    this.#options = options;
    this.#replies = options.replies;
  }

  /** Handles one request. If the request cannot be decoded, the client gets an error, and the connection stays open. */
  handle(connection: Connection<ConnectionInfo>, frame: Frame): void {
    const { method: number, requestId } = frame;
    try {
      const reader = frame.reader();
      const head = decodeRequestHead(reader);
      const isFromMember = (head.options & isForwarded) !== 0;
      if (isFromMember && connection.context?.peer === undefined)
        throw new DecodeError("only a member forwards requests");
      // A server that joins connects as a client, and its hello has no level. So only requests for keys are refused.
      if (connection.context!.level < minSupportedLevel && !adminCallsById.has(number))
        throw new DecodeError(`the client is too old; upgrade it to ${minSupportedRelease} or later`);
      this.#dispatch(connection, number, requestId, head, reader);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      const replyTo = { connection, method: number, requestId };
      this.#replies.refuse(replyTo, "NoKeyValue", `Cannot read the request: ${error.message}`);
    }
  }

  #dispatch(
    connection: Connection<ConnectionInfo>,
    number: number,
    requestId: number,
    head: RequestHead,
    reader: ByteReader,
  ): void {
    switch (number) {
      case method.get:
        return this.#options.service.reads.read(
          new KeyRequest(this.#replies, connection, number, requestId, head, reader),
        );
      case method.range: {
        const request = new PageRequest(this.#replies, connection, number, requestId, head, reader);
        this.#notePage(request);
        return this.#options.service.reads.read(request);
      }
      case method.readIndex: {
        const request = new IndexRequest(this.#replies, connection, number, requestId, head);
        request.skipsSource = reader.remaining > 0 && reader.u8() === 1;
        reader.end();
        return this.#options.service.reads.read(request);
      }
      case method.put:
      case method.delete:
      case method.propose: {
        const bytes = reader.rest();
        const request = new ClientRequest(this.#replies, connection, number, requestId, head);
        // Refuse a command that needs a higher feature level than this node supports. Forwarding it would not help: the
        // leader accepts a type of command only if all members support it.
        if (levelOfType(bytes) > this.#options.level) return request.refused("ErrLevel", tooNewText);
        // A forged tag would answer another client's write.
        if (isTagged(bytes) && !request.isForwarded) throw new DecodeError("only a member tags commands");
        const command = commandOf(number, bytes);
        request.movedBytes = bytes.length;
        this.#noteCommand(request, command, bytes, reader.source);
        this.#options.service.propose(request, command, bytes, reader.source);
        return;
      }
      default:
        this.#options.others({ connection, method: number, requestId }, head, reader);
    }
  }

  #noteCommand(request: ClientRequest, command: LogCommand, bytes: Bytes, chunk: Bytes): void {
    request.isWrite = true;
    if (command.type === "put") request.key = command.key;
    // A view would keep the whole chunk in memory while the request waits.
    else if (command.type === "delete") request.key = ownedBytes(command.key, chunk);
    else if (command.type === "transaction" && this.#countsHere(request)) {
      this.#replies.meter.activity.touchAll(request, command.transaction);
      request.key &&= ownedBytes(request.key, chunk);
      if (request.rangeEnd.length > 0) request.rangeEnd = ownedBytes(request.rangeEnd, chunk);
      const wraps = wrappedIn(command.transaction) !== undefined;
      if (wraps || command.transaction.comparisons.length > 0)
        request.conditional = { bytes: ownedBytes(bytes, chunk), wraps };
    }
  }

  #notePage(request: PageRequest): void {
    const { keys, reads, revision } = request.range;
    const { activity } = this.#replies.meter;
    if (reads === "leases" || reads === "lease-keys") return;
    if (!isList(keys)) return activity.touch(request, keys, false);
    // Count the listed keys only for the first page. A later page has a revision, and repeats the remaining keys.
    if (revision === 0 && this.#countsHere(request))
      for (const key of keys) activity.touch(request, key, false);
    else request.key = keys[0];
  }

  /** A request counts on the member that answers its client: not where it is forwarded to, or redirected from. */
  #countsHere({ connection, mayForward }: ClientRequest): boolean {
    return connection.context?.series !== undefined && (mayForward || this.#options.isReady());
  }
}

/**
 * Decodes the command in a request. `number` is the request's RPC method. Throws DecodeError if the command is malformed
 * or does not fit the method, for example a delete command in a put request.
 */
function commandOf(number: number, bytes: Bytes): LogCommand {
  const command = decodeCommand(bytes);
  const wanted = number === method.put ? "put" : number === method.delete ? "delete" : command.type;
  if (command.type !== wanted)
    throw new DecodeError(`it asks to ${wanted}, and brings a ${command.type} command`);
  return command;
}

/** A client's request, with the methods that send its reply. The reply is dropped if the connection has closed. */
class ClientRequest implements Caller, ReplyTo, MeteredRequest {
  readonly connection: Connection<ConnectionInfo>;
  readonly method: number;
  readonly requestId: number;
  readonly remainingMs: number;
  readonly login: Login | undefined;
  readonly arrivedMs: number;
  key: Bytes | undefined;
  rangeEnd = emptyBytes;
  isWrite = false;
  movedBytes = 0;
  otherBytes = 0;
  /** A transaction that may have a conflict. It waits encoded, because its objects would take many times the memory. */
  conditional: { readonly bytes: Bytes; readonly wraps: boolean } | undefined;
  protected readonly options: number;
  protected readonly replies: Replies;

  constructor(
    replies: Replies,
    connection: Connection<ConnectionInfo>,
    number: number,
    requestId: number,
    head: RequestHead,
  ) {
    this.replies = replies;
    this.connection = connection;
    this.method = number;
    this.requestId = requestId;
    this.remainingMs = head.remainingMs;
    this.arrivedMs = replies.meter.arrival();
    this.options = head.options;
    this.login = senderOf(connection, head);
  }

  get metered(): MeteredRequest {
    return this;
  }

  get protocol(): string {
    return "native";
  }

  get client(): MeteredRequest["client"] {
    return this.connection.socket;
  }

  get source(): Connection<ConnectionInfo> {
    return this.connection;
  }

  get mayForward(): boolean {
    return (this.options & mayForward) !== 0;
  }

  get isForwarded(): boolean {
    return (this.options & isForwarded) !== 0;
  }

  done({ status, revision, payload }: Result): void {
    if (this.conditional !== undefined && status === "OK") this.countConflict(this.conditional, payload);
    if (!isDecided(status)) this.replies.refuse(this, status, textOf(status));
    else if (payload.length === 0) this.replies.answerAt(this, status, revision);
    else this.replies.answerAt(this, status, revision, (body) => body.raw(payload));
  }

  refused(status: Status, text: string, facts?: RefusalFacts): void {
    if (status === "ErrWrongLeader") this.replies.refuseAsFollower(this, text);
    else this.replies.refuse(this, status, text, facts);
  }

  unknown(text: string): void {
    this.replies.unknown(this, text);
  }

  protected countConflict({ bytes, wraps }: NonNullable<ClientRequest["conditional"]>, payload: Bytes): void {
    const branches = takenBranchesOf(payload, wraps);
    if (branches === undefined) return;
    const command = decodeCommand(bytes);
    if (command.type === "transaction")
      this.replies.meter.activity.decided(this, command.transaction, branches);
  }
}

abstract class ReadRequest extends ClientRequest {
  leaseMs = 0;

  get isStale(): boolean {
    return (this.options & isStale) !== 0 || this.connection.context?.readsStale === true;
  }
}

class KeyRequest extends ReadRequest implements KeyRead {
  readonly type = "key";
  declare key: Bytes;
  readonly wantsRecord: boolean;

  /** Decodes a Get request's flags and key from `reader`. Throws DecodeError when they are not valid. */
  constructor(
    replies: Replies,
    connection: Connection<ConnectionInfo>,
    number: number,
    requestId: number,
    head: RequestHead,
    reader: ByteReader,
  ) {
    super(replies, connection, number, requestId, head);
    this.wantsRecord = (reader.u8() & withLife) !== 0;
    this.key = reader.copiedBytes();
    this.movedBytes = this.key.length;
    reader.end();
  }

  get waitingBytes(): number {
    return requestBytes + this.key.length;
  }

  value(value: Bytes | undefined, head: ReadHead): void {
    const body = this.replies.beginRead(this, value === undefined ? "ErrNoKey" : "OK", head);
    if (body === undefined) return;
    if (value !== undefined) body.bytes(value);
    this.replies.end(this);
  }

  record(record: KeyRecord | undefined, head: ReadHead): void {
    const body = this.replies.beginRead(this, record === undefined ? "ErrNoKey" : "OK", head, true);
    if (body === undefined) return;
    if (record !== undefined) encodeKeyRecord(body, record);
    this.replies.end(this);
  }
}

class PageRequest extends ReadRequest implements PageRead {
  readonly type = "page";
  readonly range: RangeRead;
  deadlineMs = Number.POSITIVE_INFINITY;
  readonly waitingBytes: number;

  /** Decodes a `RangeRead` request from `reader`. Throws DecodeError if the request is invalid. */
  constructor(
    replies: Replies,
    connection: Connection<ConnectionInfo>,
    number: number,
    requestId: number,
    head: RequestHead,
    reader: ByteReader,
  ) {
    super(replies, connection, number, requestId, head);
    const bytes = ownedBytes(reader.rest(), reader.source);
    const body = new ByteReader(bytes);
    this.range = decodeRangeRead(body);
    body.end();
    const { keys } = this.range;
    this.movedBytes = bytes.length;
    this.waitingBytes = requestBytes + bytes.length + (isList(keys) ? keys.length * viewBytes : 0);
  }

  /**
   * Whether keys beyond the limit can be ignored. Not for a forwarded read, which may come from an etcd port that counts
   * them.
   */
  get endsAtLimit(): boolean {
    return !this.isForwarded;
  }

  page(head: ReadHead, write: (answer: ByteWriter) => void): void {
    const body = this.replies.beginRead(this, "OK", head, true);
    if (body === undefined) return;
    try {
      write(body);
    } catch (error) {
      this.replies.cancel(this);
      throw error;
    }
    this.replies.end(this);
  }
}

class IndexRequest extends ReadRequest implements IndexRead {
  readonly type = "index";
  readonly waitingBytes = requestBytes;
  skipsSource = false;

  index(index: number): void {
    this.replies.answer(this, "OK", (body) => {
      body.varint(index);
      if (this.leaseMs > 0) body.varint(this.leaseMs);
    });
  }
}

/** The approximate memory that a pending read request uses, in bytes, not counting its keys. */
const requestBytes = 200;
/** The estimated memory overhead, in bytes, for each key in a multi-key read: one `Uint8Array` object. */
const viewBytes = 100;

const tooNewText =
  "This server is too old for the request: upgrade it, and all other members that are as old";

function textOf(status: Status): string {
  if (status === "ErrSessionEnded") return "The session has ended; open another one";
  if (status === "ErrOutOfOrder") return "A command of the session that comes before this one is missing";
  if (status === "ErrBusy")
    return "Many keys of the command have expired, and are being deleted; try again in a moment";
  return status;
}
