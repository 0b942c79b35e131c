import type { Bytes } from "../../lib/bytes.ts";

/**
 * Computes the SHA-256 (FIPS 180-4) of bytes that arrive in parts. It does not matter how the bytes are divided
 * into parts.
 */
export class Sha256 {
  readonly #hasher = new Bun.CryptoHasher("sha256");

  update(bytes: Bytes | string): void {
    this.#hasher.update(bytes);
  }

  /** After this call the object cannot be used any more. */
  digest(): Bytes {
    return this.#hasher.digest();
  }

  /** Returns the hash as 64 hexadecimal digits. After this call the object cannot be used any more. */
  digestHex(): string {
    return this.#hasher.digest("hex");
  }
}
