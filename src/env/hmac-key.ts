import type { Bytes } from "../lib/bytes.ts";

/** A secret key for HMAC-SHA-256 (RFC 2104). The field is private, so that no log and no inspection shows the secret. */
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

  hasSecret(secret: Bytes): boolean {
    return isSameSecret(this.#secret, secret);
  }
}

/** Compares in constant time. Bun's global `crypto` has the function, so node:crypto need not be loaded. */
function isSameSecret(one: Bytes, other: Bytes): boolean {
  return one.length === other.length && crypto.timingSafeEqual(one, other);
}
