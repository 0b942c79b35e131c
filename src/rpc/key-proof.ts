/**
 * Two servers prove to each other that they know a cluster key, without sending it:
 *
 *     dialler  --> hello, with a nonce in field 9
 *              <-- Raft.Challenge = nonce
 *              --> Raft.Proof     = HMAC-SHA-256(key, "kvraft dial" hello challenge)
 *              <-- Raft.Proof     = HMAC-SHA-256(key, "kvraft accept" hello challenge helloReply)
 *              <-- helloReply
 *
 * The three frames in the middle have the kind hello or helloReply, too, and differ by their method.
 *
 * A nonce is 16 random bytes. Each part under the HMAC follows its length, a varint. A proof holds a new nonce of each side,
 * so it is useless on another connection. The two labels keep a proof from being sent back. The dialler proves first, so a
 * stranger that dials gets nothing to guess the key from. The listener proves with the key that the dialler has used.
 */
import { type Bytes, toUtf8 } from "../lib/bytes.ts";
import { ByteWriter } from "../lib/codec.ts";

export interface ClusterKey {
  /** Returns the HMAC-SHA-256 of `message`. */
  sign(message: Bytes): Bytes;
  /** Whether `proof` is the HMAC of `message`. The time that this takes tells nothing about the right proof. */
  hasSigned(message: Bytes, proof: Bytes): boolean;
}

export interface ClusterKeys {
  /** A dial uses the first key. A listener accepts each. Never empty. */
  readonly all: readonly ClusterKey[];
  /** Returns `nonceBytes` bytes that nobody can predict. */
  newNonce(): Bytes;
}

export const nonceBytes = 16;

/** The bodies of the first two frames of a connection. */
export interface Exchange {
  readonly hello: Bytes;
  readonly challenge: Bytes;
}

/** Returns the bytes that the dialler signs. */
export function dialMessage({ hello, challenge }: Exchange): Bytes {
  return joined("kvraft dial", hello, challenge);
}

/** Returns the bytes that the listener signs. */
export function acceptMessage({ hello, challenge }: Exchange, helloReply: Bytes): Bytes {
  return joined("kvraft accept", hello, challenge, helloReply);
}

function joined(label: string, ...parts: Bytes[]): Bytes {
  const writer = new ByteWriter(256);
  for (const part of [toUtf8(label), ...parts]) writer.bytes(part);
  return writer.view();
}
