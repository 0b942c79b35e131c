/**
 * The wire format of client requests. Each request is a common header (`head`), followed by the method's arguments:
 *
 *     head    = headBytes varint, remainingMs varint, options u8, principal varint, field*
 *     options = the sum of these bits: stale 1, mayForward 2, isForwarded 4
 *     field   = tag u8, bytes            tag 1: userGeneration u32. Unknown tags are skipped
 *     Get         = head, flags u8 (1: `withLife`), key bytes
 *     Put, Delete, Propose = head, command        (wire/command.ts), up to the end
 *     Range       = head, range-read              (wire/range-read.ts)
 *     IsLeader, Status = head
 *     ReadIndex   = head, [1]                     1: the leader of a standby need not ask its source
 *
 * - `headBytes`: the length of the header after this field. It lets later versions add fields.
 * - `remainingMs`: how much longer the client will wait for the reply.
 * - `stale`: the receiving node answers the read from its own, possibly outdated, state.
 * - `mayForward`: a follower may forward the request to the leader.
 * - `isForwarded`: a member has forwarded the request. Clients never set this option.
 * - `withLife`: the reply also has the metadata of the key, such as its revisions.
 * - `principal`, `userGeneration`: the user of a forwarded request (wire/users/login.ts). Ignored in other requests.
 *
 * Example, a request with 5 seconds left: 04 88 27 00 00.
 */
import { type ByteReader, type ByteWriter, DecodeError } from "../lib/codec.ts";
import { varintLength } from "../lib/varint.ts";

export const isStale = 1;
export const mayForward = 2;
export const isForwarded = 4;
const generationTag = 1;
const knownOptions = isStale | mayForward | isForwarded;

export interface RequestHead {
  /** How many more milliseconds the caller will wait for the reply. */
  readonly remainingMs: number;
  /** Bit flags: `isStale`, `mayForward` and `isForwarded`. Example: 3 means `isStale` and `mayForward`. */
  readonly options: number;
  readonly principal: number;
  readonly userGeneration: number;
}

export function encodeRequestHead(
  body: ByteWriter,
  remainingMs: number,
  options = 0,
  principal = 0,
  userGeneration = 0,
): void {
  const ms = Math.max(0, Math.min(Math.ceil(remainingMs), remainingMsMax));
  body.varint(1 + varintLength(ms) + varintLength(principal) + (userGeneration === 0 ? 0 : 6));
  body.varint(ms);
  body.u8(options);
  body.varint(principal);
  if (userGeneration === 0) return;
  body.u8(generationTag);
  body.u8(4);
  body.u32(userGeneration);
}

/** Decodes a `RequestHead`, and leaves `reader` at the request's arguments. Throws DecodeError for invalid bytes. */
export function decodeRequestHead(reader: ByteReader): RequestHead {
  const length = reader.varint();
  if (length > reader.remaining) throw new DecodeError("a request ends inside its head");
  const end = reader.offset + length;
  const remainingMs = Math.min(reader.varint(), remainingMsMax);
  const options = reader.u8();
  if ((options & ~knownOptions) !== 0) throw new DecodeError(`a request has the unknown options ${options}`);
  const principal = reader.varint();
  // Read the optional field `userGeneration`: a tag, the length 4, and a u32. Only the first optional field needs to be
  // checked, because the fields are sorted by tag, and `userGeneration` has the lowest tag.
  const hasGeneration = end - reader.offset >= 6 && reader.u8() === generationTag && reader.u8() === 4;
  const userGeneration = hasGeneration ? reader.u32() : 0;
  if (reader.offset > end) throw new DecodeError("a request's head is longer than it says");
  reader.pass(end - reader.offset);
  return { remainingMs, options, principal, userGeneration };
}

/** A flag of Get that also requests the key's metadata: its `created` and `modified` revisions and its version count. */
export const withLife = 1;

/** A request's timeout (`remainingMs`) is capped at one day, which keeps computed deadlines within range. */
const remainingMsMax = 86_400_000;
