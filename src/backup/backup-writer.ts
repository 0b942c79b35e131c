import { type BackupRow, type OtherRow, SqliteBackupWriter } from "../env/tables/sqlite-backup.ts";
import { keyOfRow, rowCovers } from "../kv/expiry/expiry-index.ts";
import { leasePrefix } from "../kv/keys.ts";
import { readMeta } from "../kv/meta.ts";
import type { Bytes } from "../lib/bytes.ts";
import { DecodeError } from "../lib/codec.ts";
import { KvraftError } from "../lib/error.ts";
import { expiryPrefix } from "../wire/expiry-row.ts";
import { type Backup, fieldsOf } from "./backup.ts";
import { ContentChecksum } from "./content-checksum.ts";
import { LastEventRows } from "./last-events.ts";
import { kindOfRow, type StateRow } from "./state-row.ts";
import { encodeWriter, type Writer } from "./writer.ts";

/** The metadata of a backup that the caller supplies. `BackupWriter` derives the other fields of `Backup` from the rows. */
export interface BackupOrigin {
  readonly clusterId: string;
  readonly index: number;
  readonly term: number;
  readonly createdAt: string;
  readonly version: string;
}

/**
 * Streams the rows of a node's state into a backup file. Rows must be added in key order. The file gets its final name
 * only when it is complete and durable. An existing file is never replaced.
 */
export class BackupWriter {
  readonly #file: SqliteBackupWriter;
  readonly #checksum = new ContentChecksum();
  readonly #events: LastEventRows | undefined;
  #keys = 0;
  #bytes = 0;
  readonly #counts = { leases: 0, expiringKeys: 0 };
  #hasOtherRows = false;
  #meta: Bytes | undefined;

  /** Creates the file. Throws EXISTS, LOCKED or IO_ERROR when this fails. */
  constructor(path: string, keepsLastEvents = false) {
    this.#events = keepsLastEvents ? new LastEventRows() : undefined;
    this.#file = new SqliteBackupWriter(path);
  }

  add(row: StateRow): void {
    const kind = kindOfRow(row);
    if (kind === "meta") this.#meta = row.value.slice();
    else if (kind === "user") this.#addUser({ ...row, key: row.key.subarray(1) });
    else if (kind === "other") this.#addOther({ storeKey: row.key, value: row.value });
    else this.#events?.see(row);
  }

  /**
   * Completes the file and returns the backup's metadata. Reads the feature level, the revision and the lease clock from the
   * state machine's metadata row, which was one of the rows passed to `add`. Throws CORRUPTION if that row is corrupt, or if
   * the backup has clients' keys but no such row.
   */
  finish(origin: BackupOrigin, writer?: Writer): Backup {
    const { level, revision, clockMs } = metaOfState(this.#meta, this.#keys);
    const backup: Backup = {
      ...origin,
      level,
      revision,
      clockMs,
      keys: this.#keys,
      bytes: this.#bytes,
      ...(this.#hasOtherRows && this.#counts),
    };
    const fields = fieldsOf(backup);
    const all = new Map(fields).set("checksum", this.#checksum.finish(fields));
    this.#file.finish(writer === undefined ? all : all.set("writer", encodeWriter(writer)));
    const events = this.#events;
    return events === undefined ? backup : { ...backup, lastEvents: () => events.eventsOf(revision) };
  }

  /** Removes the unfinished file. Does nothing after `finish`. */
  abandon(): void {
    this.#file.abandon();
  }

  #addUser(row: BackupRow): void {
    this.#file.add(row);
    this.#checksum.add(row);
    this.#keys++;
    this.#bytes += row.key.length + row.value.length;
    if (row.expires !== undefined) this.#counts.expiringKeys++;
  }

  #addOther(row: OtherRow): void {
    const { storeKey, value } = row;
    if (storeKey[0] === expiryPrefix && !rowCovers(storeKey, value, this.#file.expiresOf(keyOfRow(storeKey))))
      return;
    this.#file.addOther(row);
    this.#checksum.add(row);
    this.#hasOtherRows = true;
    if (row.storeKey[0] === leasePrefix) this.#counts.leases++;
  }
}

/** Decodes the meta row of a state with so many keys. Throws CORRUPTION. */
export function metaOfState(
  meta: Bytes | undefined,
  keys: number,
): Pick<Backup, "level" | "revision" | "clockMs"> {
  if (meta === undefined && keys > 0)
    throw new KvraftError(
      "CORRUPTION",
      "Cannot back up the state: it has keys, and no record of its revision; use another node's",
    );
  try {
    return readMeta({ get: () => meta });
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw new KvraftError("CORRUPTION", `Cannot back up the state: ${error.message}; use another node's`);
  }
}
