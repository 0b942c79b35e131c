/**
 * Computes a backup's checksum: the SHA-256 of its rows and metadata fields, encoded as follows.
 *
 *     content = row*, in the order of the keys, field*, in the order of the names
 *     row     = keyLength u32, key, valueLength u32, value, created u64, modified u64, count u64      little endian
 *     field   = name "=" value LF                                        text, numbers in decimal digits
 *
 * `created` and `modified` are the revisions at which the key was created and last modified. `count` is its number of
 * versions. FORMAT.md says how leases, expiry times and internal rows are encoded as a `row`. The metadata field `checksum`
 * itself is not hashed.
 *
 * Example: the row "a" = "b", put once at revision 1:
 *
 *     01 00 00 00  61  01 00 00 00  62  01 00 00 00 00 00 00 00  01 00 00 00 00 00 00 00  01 00 00 00 00 00 00 00
 */

import { Sha256 } from "../env/crypto/sha-256.ts";
import type { BackupFields, BackupRow } from "../env/tables/sqlite-backup.ts";
import { type Bytes, emptyBytes, toUtf8 } from "../lib/bytes.ts";
import type { SavedRow } from "./state-row.ts";

/** Size of the buffer that batches small rows for hashing. One hash call per row would cost more than the hashing itself. */
const bufferBytes = 64 * 1024;
/** Bytes that are hashed for each row besides its key and value: two 4-byte lengths and three 8-byte numbers. */
const overheadBytes = 32;

export class ContentChecksum {
  readonly #hash = new Sha256();
  readonly #buffer = new Uint8Array(bufferBytes);
  readonly #view = new DataView(this.#buffer.buffer);
  #length = 0;

  add(row: SavedRow): void {
    if ("storeKey" in row)
      return this.#row({ key: row.storeKey, value: row.value, created: 0, modified: 0, count: 0 });
    this.#row(row);
    const { lease, expires } = row;
    if (lease === undefined && expires === undefined) return;
    this.#row({
      key: emptyBytes,
      value: toUtf8(`${lease ?? ""},${expires ?? ""}`),
      created: 0,
      modified: 0,
      count: 1,
    });
  }

  #row({ key, value, created, modified, count }: BackupRow): void {
    if (this.#length + overheadBytes > bufferBytes) this.#flush();
    this.#bytes(key);
    this.#bytes(value);
    if (this.#length + overheadBytes > bufferBytes) this.#flush();
    for (const number of [created, modified, count]) this.#u64(number);
  }

  /** Hashes the backup's metadata after its rows, and returns the SHA-256 in hexadecimal. Must be the last call. */
  finish(fields: BackupFields): string {
    for (const [name, value] of fields) this.#raw(toUtf8(`${name}=${value}\n`));
    this.#flush();
    return this.#hash.digestHex();
  }

  #bytes(bytes: Bytes): void {
    if (this.#length + 4 > bufferBytes) this.#flush();
    this.#view.setUint32(this.#length, bytes.length, true);
    this.#length += 4;
    this.#raw(bytes);
  }

  #raw(bytes: Bytes): void {
    if (this.#length + bytes.length > bufferBytes) this.#flush();
    if (bytes.length > bufferBytes) return this.#hash.update(bytes);
    this.#buffer.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  #u64(number: number): void {
    this.#view.setUint32(this.#length, number % 2 ** 32, true);
    this.#view.setUint32(this.#length + 4, Math.floor(number / 2 ** 32), true);
    this.#length += 8;
  }

  #flush(): void {
    this.#hash.update(this.#buffer.subarray(0, this.#length));
    this.#length = 0;
  }
}
