/**
 * The handshake in which two servers prove to each other that they know a cluster key, without sending it. The dialler opens
 * the connection and sends the messages marked -->. The listener sends those marked <--.
 *
 *     dialler  --> hello, with a nonce in field 9
 *              <-- Raft.Challenge = nonce
 *              --> Raft.Proof     = HMAC-SHA-256(key, "kvraft dial" hello challenge)
 *              <-- Raft.Proof     = HMAC-SHA-256(key, "kvraft accept" hello challenge helloReply)
 *              <-- helloReply
 *
 * Challenges and proofs travel in frames of the kinds `hello` (-->) and `helloReply` (<--). The frame's `method`
 * (Raft.Challenge or Raft.Proof) tells them from the real hello and its reply. A nonce is 16 random bytes. Each input of the
 * HMAC is prefixed with its length, a varint.
 *
 * - Each proof covers a fresh nonce from both sides, so it cannot be replayed on another connection.
 * - The labels "kvraft dial" and "kvraft accept" differ, so an attacker cannot send a server's own proof back to it.
 * - The dialler sends its proof first, so an attacker who connects gets no HMAC for guessing the key offline.
 * - A listener with several keys signs with the one that the dialler used.
 */
import { type Bytes, toUtf8 } from "../lib/bytes.ts";
import { ByteWriter } from "../lib/codec.ts";

export interface ClusterKey {
  /** Returns the HMAC-SHA-256 of `message`. */
  sign(message: Bytes): Bytes;
  /** Whether `proof` is the HMAC of `message`. Compares in constant time, to prevent timing attacks. */
  hasSigned(message: Bytes, proof: Bytes): boolean;
}

export interface ClusterKeys {
  /** The cluster's shared secrets, at least one. This node dials with the first key, and accepts any of them from peers. */
  readonly all: readonly ClusterKey[];
  /** Returns `nonceBytes` bytes that nobody can predict. */
  newNonce(): Bytes;
}

export const nonceBytes = 16;

/**
 * The TLS server name that a holder of the key asks for in a secure cluster. Each derived certificate has it, so the holder
 * can dial any address. A port with the operator's own certificate shows the derived one for this name.
 */
export const keyHolderServerName = "cluster-key.kvraft.invalid";

/** The first two messages of a handshake, as bytes. Each side signs them to prove that it knows the cluster key. */
export interface ProofExchange {
  readonly hello: Bytes;
  readonly challenge: Bytes;
}

/** Returns the message that the connecting side signs to prove that it knows the cluster key. */
export function dialMessage({ hello, challenge }: ProofExchange): Bytes {
  return joined("kvraft dial", hello, challenge);
}

/** Returns the message that the accepting side signs to prove that it knows the cluster key. */
export function acceptMessage({ hello, challenge }: ProofExchange, helloReply: Bytes): Bytes {
  return joined("kvraft accept", hello, challenge, helloReply);
}

function joined(label: string, ...parts: Bytes[]): Bytes {
  const writer = new ByteWriter(256);
  for (const part of [toUtf8(label), ...parts]) writer.bytes(part);
  return writer.view();
}
