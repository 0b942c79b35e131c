import type { Bytes } from "../../lib/bytes.ts";
import type { ByteWriter } from "../../lib/codec.ts";
import type { Connection } from "../../rpc/connection.ts";
import { frameKind } from "../../rpc/frame.ts";
import { encodeAnswerHead, encodeRefusal } from "../../rpc/reply.ts";
import type { MeteredRequest } from "../../service/activity/metered-request.ts";
import type { ReadHead, RefusalFacts } from "../../service/caller.ts";
import type { ReplicaStatus } from "../../service/replica-status.ts";
import type { RequestMeter } from "../../service/request-meter.ts";
import { type DecidedStatus, isRetryable, type Status, statusNumber } from "../../wire/result-status.ts";
import type { ConnectionInfo } from "./connection-info.ts";
import type { DirtyConnections } from "./dirty-connections.ts";

/** The request that a reply belongs to. */
export interface ReplyTo {
  readonly connection: Connection<ConnectionInfo>;
  readonly method: number;
  readonly requestId: number;
  /** Set only for reads and writes. */
  readonly metered?: MeteredRequest;
}

/** Encodes the replies to requests. A reply to a closed connection is dropped. */
export class Replies {
  readonly meter: RequestMeter;
  readonly #status: ReplicaStatus;
  readonly #dirty: DirtyConnections;

  constructor(meter: RequestMeter, status: ReplicaStatus, dirty: DirtyConnections) {
    this.meter = meter;
    this.#status = status;
    this.#dirty = dirty;
  }

  /** Sends a reply that another node has encoded, without a change. */
  pass(replyTo: ReplyTo, reply: Bytes): void {
    const body = this.#begin(replyTo);
    if (body === undefined) return;
    body.raw(reply);
    this.end(replyTo);
  }

  /**
   * Begins the answer to a read, and returns the writer for its payload. The caller writes the payload and calls `end`.
   * Returns undefined when the connection is closed.
   */
  beginRead(
    replyTo: ReplyTo,
    status: "OK" | "ErrNoKey",
    { ageMs, revision = this.#status.revision }: Partial<ReadHead>,
    hasRecords = false,
  ): ByteWriter | undefined {
    const body = this.#begin(replyTo);
    if (body === undefined) return undefined;
    const wallMs = hasRecords ? this.#status.wallMs : undefined;
    const head = { term: this.#status.term, revision, ageMs, wallMs };
    encodeAnswerHead(body, statusNumber(status), head);
    return body;
  }

  answer(replyTo: ReplyTo, status: "OK" | "ErrNoKey", payload?: (body: ByteWriter) => void): void {
    this.answerAt(replyTo, status, this.#status.revision, payload);
  }

  /**
   * Like `answer`, but reports the given `revision` instead of the current one. A reply to a command uses this to report the
   * database's revision right after that command.
   */
  answerAt(
    replyTo: ReplyTo,
    status: DecidedStatus,
    revision: number,
    payload?: (body: ByteWriter) => void,
  ): void {
    const body = this.#begin(replyTo);
    if (body === undefined) return;
    const wallMs = payload === undefined ? undefined : this.#status.wallMs;
    encodeAnswerHead(body, statusNumber(status), { term: this.#status.term, revision, wallMs });
    payload?.(body);
    this.end(replyTo);
  }

  /**
   * Sends an error reply.
   *
   * An ErrSessionEnded reply includes the cluster's current time (the lease clock), because the client needs a start time
   * for its next session. If the error came from the leader, pass the leader's time in `facts.leaseMs`.
   */
  refuse(replyTo: ReplyTo, status: Status, text: string, facts: RefusalFacts = {}): void {
    const body = this.#begin(replyTo);
    if (body === undefined) return;
    const series = replyTo.connection.context?.series;
    const leader = facts.leader ?? this.#status.leaderAddress;
    // Do not count these two refusals as failed reads or writes. The client resends the request at once, and the outcome of
    // that attempt is counted instead.
    const isRedirect = status === "ErrOutOfOrder" || (status === "ErrWrongLeader" && leader !== "");
    if (series !== undefined) this.meter.refused(isRedirect ? undefined : series[replyTo.method], status);
    encodeRefusal(body, statusNumber(status), {
      retryable: isRetryable(status),
      wasProposed: status === "CommitTimeout",
      leader,
      text,
      reason: facts.reason,
      ...(status === "ErrSessionEnded" ? { timeMs: facts.leaseMs ?? this.#status.nextBornMs } : {}),
      ...(facts.oldestRevision === undefined ? {} : { oldestRevision: facts.oldestRevision }),
    });
    if (isRedirect) this.#send(replyTo);
    else this.end(replyTo, status);
  }

  refuseAsFollower(replyTo: ReplyTo, why = "This node does not lead"): void {
    const leader = this.#status.leaderAddress;
    const who = leader === "" ? "no leader is known" : `the leader is ${leader}`;
    this.refuse(replyTo, "ErrWrongLeader", `${why}; ${who}`);
  }

  refuseAsBusy(replyTo: ReplyTo): void {
    this.refuse(replyTo, "ErrBusy", "Too many requests wait already; try again in a moment");
  }

  unknown(replyTo: ReplyTo, text: string): void {
    this.refuse(replyTo, "CommitTimeout", text);
  }

  #begin({ connection, method, requestId }: ReplyTo): ByteWriter | undefined {
    return connection.begin(frameKind.reply, method, requestId);
  }

  /** Discards the partly written reply that `beginRead` has started, so that the caller can send an error instead. */
  cancel({ connection }: ReplyTo): void {
    connection.cancel();
  }

  end(replyTo: ReplyTo, refusal?: Status): void {
    const { connection, method, metered } = replyTo;
    const series = connection.context?.series?.[method];
    if (series !== undefined && metered !== undefined) {
      metered.movedBytes += connection.link.writer.length - connection.link.messageStart;
      this.meter.answered(series, metered, refusal);
    }
    this.#send(replyTo);
  }

  #send({ connection }: ReplyTo): void {
    connection.end();
    this.#dirty.mark(connection);
  }
}
