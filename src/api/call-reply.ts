import { type Address, parseAddress } from "../address/address.ts";
import type { Bytes } from "../lib/bytes.ts";
import { ByteReader, DecodeError } from "../lib/codec.ts";
import type { CallFailure, CallResult, FailureReason } from "../rpc/pending-calls.ts";
import { type AnswerHead, decodeAnswerHead, decodeRefusal, type RefusalReason } from "../rpc/reply.ts";
import { type DecidedStatus, isDecided, type Status, statusOf } from "../wire/result-status.ts";

/** The result of one attempt to send a request: an answer of the servers, or a failure. */
export type Reply<Payload> =
  | AdminReply<Payload>
  | ({
      readonly kind: "answer";
      readonly status: Exclude<DecidedStatus, "OK">;
      /** The bytes after the head. With `ErrUsers` they say why, and with `ErrResultGone` they are as in kv/branches.ts. */
      readonly rest: Bytes;
    } & Pick<AnswerHead, "ageMs" | "revision">);

/** The result of a request whose only answer is OK. */
export type AdminReply<Payload> =
  | ({ readonly kind: "answer"; readonly status: "OK"; readonly payload: Payload } & Pick<
      AnswerHead,
      "ageMs" | "revision"
    >)
  | Failure;

export interface Failure {
  readonly kind: "failure";
  /** A status of the servers (wire/result-status.ts lists them), or `Unreachable` when no reply arrived. */
  readonly code: Status | "Unreachable";
  readonly retryable: boolean;
  /** Whether the leader may have added the command to its log. Then the command may be applied, now or later. */
  readonly mayBeProposed: boolean;
  readonly leader: Address | undefined;
  /** Whether the attempt got no reply within its time limit. */
  readonly isLate: boolean;
  /** True when the request was not sent because connecting took too long. Connecting continues in the background. */
  readonly isDialling?: boolean;
  /** Why no reply has arrived. Absent if one has, also if it cannot be read. */
  readonly lost?: FailureReason;
  /** The leader's time, in ms on the cluster's clock for leases and sessions. Undefined if the reply has no time. */
  readonly timeMs?: number;
  /** Only with the code ErrCompacted: the oldest revision that can still be read. */
  readonly oldestRevision?: number;
  readonly reason?: RefusalReason | undefined;
  readonly text: string;
}

/**
 * Decodes an RPC result into a `Reply`, using `by.read` for the payload. A malformed reply is treated like a lost reply,
 * because the server may have executed the request.
 */
export function replyOf<Payload>(
  result: CallResult,
  by: { read(payload: ByteReader, head: AnswerHead): Payload },
): Reply<Payload> {
  if (!result.ok) return lostReplyOf(result);
  try {
    const reader = new ByteReader(result.body);
    const status = statusOf(reader.u8());
    if (status === undefined) throw new DecodeError("the reply has an unknown status");
    if (isDecided(status)) {
      const head = decodeAnswerHead(reader);
      const { ageMs, revision } = head;
      return status === "OK"
        ? { kind: "answer", status, payload: by.read(reader, head), ageMs, revision }
        : { kind: "answer", status, rest: reader.rest(), ageMs, revision };
    }
    const { retryable, wasProposed, leader, text, timeMs, oldestRevision, reason } = decodeRefusal(reader);
    return {
      kind: "failure",
      code: status,
      retryable,
      mayBeProposed: wasProposed,
      leader: parseAddress(leader),
      isLate: false,
      text,
      reason,
      ...(timeMs === undefined ? {} : { timeMs }),
      ...(oldestRevision === undefined ? {} : { oldestRevision }),
    };
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return unreachable(true, `The server's reply cannot be read: ${error.message}`, false);
  }
}

export function lostReplyOf({ reason, wasSent, text }: CallFailure): Failure {
  const isDialling = reason === "dialling";
  const failure = unreachable(wasSent, text, isDialling || reason === "deadline");
  return { ...failure, retryable: reason !== "two clusters", isDialling, lost: reason };
}

/** Like `replyOf`, for an administrative call. */
export function adminReplyOf<Payload>(
  result: CallResult,
  by: { read(payload: ByteReader): Payload },
): AdminReply<Payload> {
  const reply = replyOf(result, by);
  if (reply.kind === "failure" || reply.status === "OK") return reply;
  return {
    ...unreachable(false, `it answered ${reply.status}`, false),
    code: reply.status,
    retryable: false,
  };
}

/**
 * Whether the request failed authentication, a permission check, or the check of the clusters. Retrying does not help, even
 * on another server.
 */
export function isDenial({ code, lost }: Failure): boolean {
  return code === "ErrUnauthenticated" || code === "ErrPermission" || lost === "two clusters";
}

function unreachable(mayBeProposed: boolean, text: string, isLate: boolean): Failure {
  return {
    kind: "failure",
    code: "Unreachable",
    retryable: true,
    mayBeProposed,
    leader: undefined,
    isLate,
    text,
  };
}
