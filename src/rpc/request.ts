/**
 * The head of a client request. The arguments of the request follow it.
 *
 *     head    = headBytes varint, remainingMs varint, options u8, principal varint, field*
 *     options = stale 1 | mayForward 2 | isForwarded 4
 *     field   = tag u8, bytes            this version knows none, and skips unknown ones
 *     Get         = head, flags u8 (1: `withLife`), key bytes
 *     Put, Delete, Propose = head, command        (kv/command.ts), up to the end
 *     Range       = head, range-read              (kv/range-read.ts)
 *     IsLeader, Status, ReadIndex = head
 *
 * The node that gets a `stale` read answers it from its own state. With `mayForward` a follower passes the request on to
 * the leader. Only members send requests with `isForwarded`. The principal is the user who made the request, and 0 in
 * this version, which has no users. `headBytes` is the length of the rest of the head, so that later versions can add
 * fields.
 *
 * Example, a request with 5 seconds left: 04 88 27 00 00.
 */
import { type ByteReader, type ByteWriter, DecodeError } from "../lib/codec.ts";

export const isStale = 1;
export const mayForward = 2;
export const isForwarded = 4;
const knownOptions = isStale | mayForward | isForwarded;

export interface RequestHead {
  /** How many more milliseconds the caller will wait for the reply. */
  readonly remainingMs: number;
  /** Bit flags: `isStale`, `mayForward` and `isForwarded`. Example: 3 means `isStale` and `mayForward`. */
  readonly options: number;
  readonly principal: number;
}

export function encodeRequestHead(body: ByteWriter, remainingMs: number, options = 0, principal = 0): void {
  const ms = Math.max(0, Math.min(Math.ceil(remainingMs), remainingMsMax));
  body.varint(1 + varintBytes(ms) + varintBytes(principal));
  body.varint(ms);
  body.u8(options);
  body.varint(principal);
}

/** Reads the head of a request. The arguments are next in the reader. Throws DecodeError. */
export function decodeRequestHead(reader: ByteReader): RequestHead {
  const length = reader.varint();
  if (length > reader.remaining) throw new DecodeError("a request ends inside its head");
  const end = reader.offset + length;
  const remainingMs = Math.min(reader.varint(), remainingMsMax);
  const options = reader.u8();
  if ((options & ~knownOptions) !== 0) throw new DecodeError(`a request has the unknown options ${options}`);
  const principal = reader.varint();
  if (reader.offset > end) throw new DecodeError("a request's head is longer than it says");
  reader.raw(end - reader.offset);
  return { remainingMs, options, principal };
}

/** A flag of Get: the reply also contains the revisions `created` and `modified`, and the number of versions. */
export const withLife = 1;

/** A request's timeout (`remainingMs`) is capped at one day, which keeps computed deadlines within range. */
const remainingMsMax = 86_400_000;

function varintBytes(value: number): number {
  let count = 1;
  for (let rest = value; rest >= 128; rest = Math.floor(rest / 128)) count++;
  return count;
}
