import { type DecidedStatus, isDecided, type Status, statusOf } from "../../kv/result-status.ts";
import { type Address, parseAddress } from "../../lib/address.ts";
import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { ByteReader, DecodeError } from "../../lib/codec.ts";
import type { CallResult } from "../../rpc/pending-calls.ts";
import { printableQuote } from "../../rpc/printable.ts";
import { type AnswerHead, decodeAnswerHead, decodeRefusal } from "../../rpc/reply.ts";

/** The result of one attempt to send a request: an answer of the servers, or a failure. */
export type Reply<Payload> =
  | ({ readonly kind: "answer"; readonly status: "OK"; readonly payload: Payload } & Pick<
      AnswerHead,
      "ageMs"
    >)
  | ({
      readonly kind: "answer";
      readonly status: Exclude<DecidedStatus, "OK">;
      /** Why the servers rejected a change to users or roles. Set only with the status `ErrUsers`. */
      readonly reason?: string;
      /** Only with the status `ErrResultGone`: the beginning of the lost payload (kv/branches.ts). May be empty. */
      readonly branches?: Bytes;
    } & Pick<AnswerHead, "ageMs" | "revision">)
  | Failure;

export interface Failure {
  readonly kind: "failure";
  /** A status of the servers (kv/result-status.ts lists them), or `Unreachable` when no reply arrived. */
  readonly code: Status | "Unreachable";
  readonly retryable: boolean;
  /** Whether the leader may have added the command to its log. Then the command may be applied, now or later. */
  readonly mayBeProposed: boolean;
  readonly leader: Address | undefined;
  /** Whether the attempt got no reply within its time limit. */
  readonly isLate: boolean;
  /** True when the request was not sent because connecting took too long. Connecting continues in the background. */
  readonly isDialling?: boolean;
  /** The leader's time, in ms on the cluster's clock for leases and sessions. Undefined if the reply has no time. */
  readonly timeMs?: number;
  /** Only with the code ErrCompacted: the oldest revision that can still be read. */
  readonly oldestRevision?: number;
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
  if (!result.ok) {
    const isDialling = result.reason === "dialling";
    const isLate = isDialling || result.reason === "deadline";
    return { ...unreachable(result.wasSent, result.text, isLate), isDialling };
  }
  try {
    const reader = new ByteReader(result.body);
    const status = statusOf(reader.u8());
    if (status === undefined) throw new DecodeError("the reply has an unknown status");
    if (isDecided(status)) {
      const head = decodeAnswerHead(reader);
      const { ageMs, revision } = head;
      if (status === "ErrUsers")
        return { kind: "answer", status, revision, reason: printableQuote(fromUtf8(reader.rest())) };
      if (status === "ErrResultGone") return { kind: "answer", status, revision, branches: reader.rest() };
      return status === "OK"
        ? { kind: "answer", status, payload: by.read(reader, head), ageMs }
        : { kind: "answer", status, ageMs, revision };
    }
    const { retryable, wasProposed, leader, text, timeMs, oldestRevision } = decodeRefusal(reader);
    return {
      kind: "failure",
      code: status,
      retryable,
      mayBeProposed: wasProposed,
      leader: parseAddress(leader),
      isLate: false,
      text,
      ...(timeMs === undefined ? {} : { timeMs }),
      ...(oldestRevision === undefined ? {} : { oldestRevision }),
    };
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return unreachable(true, `The server's reply cannot be read: ${error.message}`, false);
  }
}

/** Whether the request failed authentication or a permission check. Retrying does not help, even on another server. */
export function isDenial({ code }: Failure): boolean {
  return code === "ErrUnauthenticated" || code === "ErrPermission";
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
