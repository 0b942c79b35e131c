import { noteGarbage } from "../env/collector.ts";
import { type BackupRow, type OtherRow, SqliteBackupReader } from "../env/tables/sqlite-backup.ts";
import { usersPrefix } from "../kv/keys.ts";
import { type Bytes, compareBytes } from "../lib/bytes.ts";
import { DecodeError } from "../lib/codec.ts";
import type { ExaminationProgress } from "../lib/examination.ts";
import { type Lifetime, withLifetime } from "../wire/key-record.ts";
import { commandTimeMsMax } from "../wire/state-limits.ts";
import { decodeUserRow, type UserRow } from "../wire/users/user-rows.ts";
import { type Backup, backupOf, corruptBackup, fieldsOf } from "./backup.ts";
import { ContentChecksum } from "./content-checksum.ts";
import { otherPrefixes, type SavedRow, userByte } from "./state-row.ts";
import { fromOldFields, isOldBackup, toOldFields } from "./version-0.1/backup-fields.ts";

/** A backup that was read completely and is not corrupt. */
export interface CheckedBackup extends Backup {
  /** The SHA-256 of the content, as 64 hexadecimal digits. */
  readonly checksum: string;
}

/** The number of bytes that `check` reads between two reports of its progress. */
const stepBytes = 1024 * 1024;

/** Reads a backup file. The file must not change while the reader is open. */
export class BackupReader {
  readonly backup: Backup;
  readonly #file: SqliteBackupReader;
  readonly #checksum: unknown;
  readonly #isOld: boolean;

  /**
   * Opens the file and reads its metadata, without checking the rows. Throws NOT_FOUND when the file does not exist,
   * FORMAT for another format, and CORRUPTION for a file that is not a backup.
   */
  constructor(path: string) {
    this.#file = new SqliteBackupReader(path);
    try {
      const fields = this.#file.fields();
      this.#isOld = isOldBackup(fields);
      this.backup = backupOf(path, this.#isOld ? fromOldFields(fields) : fields);
      this.#checksum = fields.get("checksum");
    } catch (error) {
      this.#file.close();
      throw error;
    }
  }

  /** Reads and checks the whole content. Throws CORRUPTION when anything has changed since the backup was written. */
  *check(): Generator<ExaminationProgress, CheckedBackup> {
    const { backup } = this;
    const checksum = new ContentChecksum();
    let [keys, bytes, shownBytes] = [0, 0, 0];
    for (const row of this.rows()) {
      checksum.add(row);
      if ("storeKey" in row) continue;
      keys++;
      bytes += row.key.length + row.value.length;
      if (bytes - shownBytes < stepBytes) continue;
      shownBytes = bytes;
      yield { done: Math.min(bytes, backup.bytes), total: backup.bytes };
    }
    if (keys !== backup.keys) throw this.#damaged(`it has ${keys} keys, and says that it has ${backup.keys}`);
    if (bytes !== backup.bytes)
      throw this.#damaged(`it has ${bytes} bytes, and says that it has ${backup.bytes}`);
    const fields = fieldsOf(backup);
    const found = checksum.finish(this.#isOld ? toOldFields(fields) : fields);
    if (found !== this.#checksum) throw this.#damaged("its checksum fails");
    return { ...backup, checksum: found };
  }

  /**
   * Yields all rows of the backup in store order: the clients' keys, and the internal rows (leases, expiry times, accounts).
   * Throws CORRUPTION for a row that has an invalid field or is out of order.
   */
  *rows(): Generator<SavedRow> {
    // Yield the clients' keys (`users`) at the right place among the internal rows. In the store, all client keys begin with
    // `userByte`, so they go just before the first internal row whose first byte is greater. The first `yield* users`
    // exhausts the generator, so the later ones yield nothing.
    const users = this.#userRows();
    for (const row of this.otherRows()) {
      if (row.storeKey[0]! > userByte) yield* users;
      yield row;
    }
    yield* users;
  }

  *otherRows(): Generator<OtherRow> {
    for (const { storeKey, value } of this.#file.otherRows()) {
      if (!(storeKey instanceof Uint8Array && value instanceof Uint8Array && otherPrefixes.has(storeKey[0])))
        throw this.#damaged("a row of its state is of an unknown kind");
      yield { storeKey, value };
    }
  }

  /** Returns the rows of users and roles. Throws CORRUPTION if one cannot be decoded. */
  accounts(): readonly UserRow[] {
    const rows = this.otherRows().filter(({ storeKey }) => storeKey[0] === usersPrefix);
    try {
      return rows.map(({ storeKey, value }) => decodeUserRow(storeKey, value)).toArray();
    } catch (error) {
      throw error instanceof DecodeError ? this.#damaged(error.message) : error;
    }
  }

  /** Yields the clients' keys in the order of their last changes. It sorts them in `directory`. */
  keysByRevision(directory: string): Generator<BackupRow> {
    return this.#checked(this.#file.rowsByRevision(directory));
  }

  *#userRows(): Generator<BackupRow> {
    let last: Bytes | undefined;
    for (const row of this.#checked(this.#file.rows())) {
      if (last !== undefined && compareBytes(last, row.key) >= 0)
        throw this.#damaged("its rows are not in the order of their keys");
      last = row.key;
      noteGarbage(row.key.length + row.value.length);
      yield row;
    }
  }

  *#checked(rows: ReturnType<SqliteBackupReader["rows"]>): Generator<BackupRow> {
    for (const { key, value, created, modified, count, lease, expires } of rows) {
      const isRow = key instanceof Uint8Array && value instanceof Uint8Array;
      if (!isRow || !isCount(created) || !isCount(modified) || !isCount(count))
        throw this.#damaged("a row has a value of another type");
      if (created < 1 || count < 1 || created > modified || modified > this.backup.revision)
        throw this.#damaged("a key has an invalid create revision, mod revision or version");
      yield withLifetime(
        { key, value, created, modified, count },
        this.#lifetimeOf(lease ?? undefined, expires ?? undefined),
      );
    }
  }

  #lifetimeOf(lease: unknown, expires: unknown): Lifetime {
    const isLease = lease === undefined || (typeof lease === "string" && /^[0-9a-f]{16}$/.test(lease));
    const isTime = expires === undefined || (isCount(expires) && expires <= commandTimeMsMax);
    if (isLease && isTime) return { lease, expires };
    throw this.#damaged("a row has a lease or an expiry that no key can have");
  }

  close(): void {
    this.#file.close();
  }

  #damaged(why: string): Error {
    return corruptBackup(this.#file.path, why);
  }
}

function isCount(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
}
