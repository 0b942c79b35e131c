import { type Bytes, emptyBytes } from "../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../lib/codec.ts";
import { type Status, statusNumber, statusOf } from "./result-status.ts";

/**
 * The result of a command. It is the same on every replica. A session keeps the results of its commands, so that a repeated
 * command is not applied again and still gets its result.
 */
export interface Result {
  readonly status: Status;
  /** The database's revision after the command. */
  readonly revision: number;
  /**
   * The bytes that the command returns besides its status. Their format depends on the type of the command. Most commands
   * return none.
   */
  readonly payload: Bytes;
}

/** Builds a result with an empty payload. */
export function plainResult(status: Status, revision: number): Result {
  return { status, revision, payload: emptyBytes };
}

/** Encodes a result as: status u8, revision varint, payload bytes. */
export function encodeResult(writer: ByteWriter, result: Result): void {
  writer.u8(statusNumber(result.status));
  writer.varint(result.revision);
  writer.bytes(result.payload);
}

/** Decodes a result. The payload is a part of the encoded bytes, not a copy. */
export function decodeResult(reader: ByteReader): Result {
  const number = reader.u8();
  const status = statusOf(number);
  if (status === undefined) throw new DecodeError(`a result has the unknown status ${number}`);
  return { status, revision: reader.varint(), payload: reader.bytes() };
}
