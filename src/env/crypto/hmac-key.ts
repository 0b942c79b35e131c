import type { Bytes } from "../../lib/bytes.ts";
import { nodeCrypto } from "../node-modules.ts";

/** A secret key for HMAC-SHA-256 (RFC 2104). It is kept in a private field, so logging this object does not reveal it. */
export class HmacKey {
  readonly #secret: Bytes;

  constructor(secret: Bytes) {
    this.#secret = secret;
  }

  sign(message: Bytes): Bytes {
    return new Bun.CryptoHasher("sha256", this.#secret).update(message).digest();
  }

  hasSigned(message: Bytes, proof: Bytes): boolean {
    return isSameSecret(this.sign(message), proof);
  }

  /** Returns `length` bytes for the purpose `label`, by HKDF (RFC 5869). They reveal nothing about the key. */
  derive(label: string, length: number): Bytes {
    return new Uint8Array(nodeCrypto().hkdfSync("sha256", this.#secret, "", label, length));
  }

  hasSecret(secret: Bytes): boolean {
    return isSameSecret(this.#secret, secret);
  }
}

/** Compares two secrets in constant time. Uses Bun's global `crypto`, to avoid loading node:crypto. */
function isSameSecret(one: Bytes, other: Bytes): boolean {
  return one.length === other.length && crypto.timingSafeEqual(one, other);
}
