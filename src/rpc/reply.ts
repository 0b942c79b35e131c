/**
 * The wire format of replies to clients. A reply is a status followed by either an answer or a refusal. The right column
 * says when each form is used:
 *
 *     reply    = status u8 (wire/result-status.ts), answer | refusal
 *     answer   = term varint, revision varint, fields bytes, payload      status OK, ErrNoKey, and the like (`isDecided`)
 *     refusal  = flags u8, leader bytes, text bytes, timeMs varint, [revision varint], [reason u8]    the others
 *     flags    = retryable 1 | wasProposed 2 | hasRevision 4 | hasReason 8
 *     payload  = value bytes                                                     Get that found its key
 *              | record (wire/key-record.ts)                                       the same, with the flag `withLife`
 *              | text bytes                                                      Status: JSON
 *              | isLeader u8, leader bytes                                       IsLeader
 *              | index varint, [leaseMs varint]                                  ReadIndex: apply this entry, then read
 *              | page (wire/range-read.ts)                                         Range
 *              | nothing                                                         the rest
 *
 * In an answer, `term` and `revision` are those of the answering node. `fields` holds optional fields, each as (tag u8,
 * bytes):
 *
 * - Tag 1 is a varint n: the data of a stale read may be n - 1 ms out of date. n = 0 means that the age is unknown.
 * - Tag 2 is the cluster's wall-clock time, a u53.
 *
 * In a refusal, `leader` is the leader's `host:port`, or empty. Only ErrCompacted has `revision`, the oldest revision that
 * can still be read. `timeMs` is 0, except with ErrSessionEnded. There it is the current time on the cluster's lease clock,
 * or a later time if no earlier session can open. The client uses it as the start time of its next session.
 *
 * Unknown fields, unknown flags and bytes after a refusal are skipped, so that later versions can add some. This file treats
 * a status only as a number. The state machine defines its meaning.
 *
 * Example, the reply to a Put at term 2 and revision 5: 00 02 05 00.
 */

import { toUtf8 } from "../lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../lib/codec.ts";
import { startOfBytes } from "../lib/text.ts";
import { timeMsMax } from "./hello.ts";
import { printableQuote } from "./printable.ts";

/** Tells refusals with the same status apart. A reason is sent as its place in this list, so add new ones at the end. */
const reasons = [
  "removed",
  "no-voter-left",
  "no-quorum",
  "url-exists",
  "no-member",
  "too-many-learners",
] as const;
export type RefusalReason = (typeof reasons)[number];

/** The reply to a request that the node refuses or cannot finish. It contains the reason, and no answer. */
export interface Refusal {
  /** Whether the client may send the same request again, to this node or to the leader. */
  readonly retryable: boolean;
  /** Whether the command was appended to a Raft log. If so, it may still be applied despite this refusal. */
  readonly wasProposed: boolean;
  /** `host:port` of the leader, or empty. */
  readonly leader: string;
  readonly text: string;
  /**
   * The time on the cluster's lease clock, in ms. That clock runs only while there is a working leader. Set only with
   * ErrSessionEnded: the client uses the value as the start time of its next session.
   */
  readonly timeMs?: number;
  /** Only in the refusal ErrCompacted: the oldest revision that can still be read. */
  readonly oldestRevision?: number;
  readonly reason?: RefusalReason | undefined;
}

/** The first part of every answer: the term of the node and the revision of its database when it answered. */
export interface AnswerHead {
  readonly term: number;
  readonly revision: number;
  /**
   * Only for a stale read: an estimate of how far the answering node's data may lag behind the leader, in ms. "unknown"
   * if the node has not caught up with a leader since its start.
   */
  readonly ageMs?: number | "unknown" | undefined;
  /**
   * The cluster's wall-clock time, in ms since 1970. Sent with answers that may contain an expiring key, so that the client
   * can compute the remaining TTL even if its own clock is wrong.
   */
  readonly wallMs?: number | undefined;
}

export function encodeAnswerHead(body: ByteWriter, status: number, head: AnswerHead): void {
  body.u8(status);
  body.varint(head.term);
  body.varint(head.revision);
  const { ageMs, wallMs } = head;
  // Reserve one byte for the length of the optional fields. The length is below 128, so its varint fits into one byte.
  body.u8(0);
  const start = body.length;
  if (ageMs !== undefined) {
    const age = new ByteWriter(8);
    age.varint(ageMs === "unknown" ? 0 : 1 + Math.max(0, Math.floor(ageMs)));
    body.u8(ageTag);
    body.bytes(age.view());
  }
  if (wallMs !== undefined) {
    body.u8(wallTag);
    body.u8(8);
    body.u53(wallMs);
  }
  body.memory[start - 1] = body.length - start;
}

/** Decodes an `AnswerHead`, and leaves `reader` at the start of the payload. Throws DecodeError for invalid bytes. */
export function decodeAnswerHead(reader: ByteReader): AnswerHead {
  const head = { term: reader.varint(), revision: reader.varint() };
  const fields = reader.bytes();
  return fields.length === 0 ? head : { ...head, ...readFields(new ByteReader(fields)) };
}

const ageTag = 1;
const wallTag = 2;

function readFields(fields: ByteReader): Pick<AnswerHead, "ageMs" | "wallMs"> {
  let ageMs: AnswerHead["ageMs"];
  let wallMs: number | undefined;
  while (fields.remaining > 0) {
    const tag = fields.u8();
    const field = new ByteReader(fields.bytes());
    if (tag === wallTag) wallMs = field.u53();
    if (tag !== ageTag) continue;
    const ms = field.varint();
    ageMs = ms === 0 ? "unknown" : ms - 1;
  }
  return { ageMs, wallMs };
}

export function encodeRefusal(body: ByteWriter, status: number, refusal: Refusal): void {
  body.u8(status);
  const { retryable, wasProposed, oldestRevision, reason } = refusal;
  body.u8(
    (retryable ? 1 : 0) |
      (wasProposed ? 2 : 0) |
      (oldestRevision === undefined ? 0 : 4) |
      (reason === undefined ? 0 : 8),
  );
  body.text(refusal.leader);
  body.bytes(startOfBytes(toUtf8(refusal.text), refusalTextBytesMax));
  body.varint(refusal.timeMs ?? 0);
  if (oldestRevision !== undefined) body.varint(oldestRevision);
  if (reason !== undefined) body.u8(reasons.indexOf(reason));
}

export function decodeRefusal(reader: ByteReader): Refusal {
  const flags = reader.u8();
  const refusal = {
    retryable: (flags & 1) !== 0,
    wasProposed: (flags & 2) !== 0,
    leader: reader.text(refusalTextBytesMax),
    text: printableQuote(reader.text(refusalTextBytesMax)),
  };
  const timeMs = reader.varint();
  if (timeMs > timeMsMax) throw new DecodeError("a refusal has an invalid timestamp");
  const oldest = (flags & 4) === 0 ? {} : { oldestRevision: reader.varint() };
  const reason = (flags & 8) === 0 ? undefined : reasons[reader.u8()];
  return { ...refusal, ...(timeMs === 0 ? {} : { timeMs }), ...oldest, ...(reason && { reason }) };
}

/** The maximum size in bytes of each text in a refusal: the error text, and the leader's address. */
const refusalTextBytesMax = 4096;
