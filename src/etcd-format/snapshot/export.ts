/** Turns a state into a database of etcd that is compacted at its last revision. */
import type { Backup } from "../../backup/backup.ts";
import type { LastEvent } from "../../backup/last-events.ts";
import { BunDisk } from "../../env/disk/bun-disk.ts";
import { writingBehind } from "../../env/disk/write-behind.ts";
import { ScratchMap } from "../../env/tables/scratch-map.ts";
import type { BackupRow, OtherRow } from "../../env/tables/sqlite-backup.ts";
import { leasePrefix, usersPrefix } from "../../kv/keys.ts";
import { decodeLeaseTimes, leaseIdIn } from "../../kv/lease/lease-rows.ts";
import { type Bytes, emptyBytes, fromHex, toHex, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import type { ExaminationProgress } from "../../lib/examination.ts";
import { checkFeatureLevel, supportedLevel } from "../../wire/feature-level.ts";
import { ttlMsMax } from "../../wire/state-limits.ts";
import { decodeUserRow, type UserRow } from "../../wire/users/user-rows.ts";
import { idOf, keyValueOf } from "../translation.ts";
import { encode } from "../wire/encode.ts";
import { hashOfBolt } from "./bolt-file.ts";
import { BoltWriter } from "./bolt-writer.ts";
import { exportUsers } from "./export-users.ts";

/** About what a key takes in the new file, besides its own bytes and those of its value. */
export const exportedRowBytes = 64;

const underscore = 0x5f;

type Loss = "empty key" | "administrators";

/** A backup that is known to be whole, or a server's state. */
export interface ExportSource {
  readonly backup: Pick<Backup, "level" | "revision" | "clockMs" | "bytes">;
  /** Has at least the leases and the users, in the order of their keys. */
  otherRows(): Iterable<OtherRow>;
  keysByRevision(directory: string): Iterable<BackupRow>;
}

export interface ExportRequest {
  readonly from: ExportSource;
  /** The path of the new file. */
  readonly to: string;
  /** Where keys and leases are sorted. */
  readonly directory: string;
  /** The wall time from which the times to live of keys count. */
  readonly nowMs: number;
  /** The events of the backup's revision, or none if they are unknown. */
  readonly lastEvents: Iterable<LastEvent>;
  /** The losses that give a warning instead of an error. */
  readonly accepted: readonly Loss[];
  /** Whether the file ends with its SHA-256, as one of `etcdctl snapshot save` does. */
  readonly withHash: boolean;
}

export interface Exported {
  readonly revision: number;
  readonly keys: number;
  readonly bytes: number;
  /** What etcd will not have as kvraft had it. */
  readonly warnings: readonly string[];
}

/** Throws FORMAT for a loss that is not accepted. The caller removes the new file after a failure. */
export function* exportToEtcd(request: ExportRequest): Generator<ExaminationProgress, Exported> {
  using opened = new DisposableStack();
  const close = (each: { close(): void }): void => each.close();
  checkFeatureLevel("the backup", request.from.backup.level, supportedLevel);
  const file = opened.adopt(new BunDisk().open(request.to, "create"), close);
  const bolt = new BoltWriter(writingBehind(file));
  const exported = yield* opened.adopt(new Export(bolt, request), close).write();
  const end = bolt.finish();
  if (request.withHash) file.write(end, fromHex(yield* hashOfBolt(file, end, 9 * end, 10 * end))!);
  file.sync();
  return exported;
}

class Export {
  readonly #source: ExportSource;
  readonly #bolt: BoltWriter;
  readonly #request: ExportRequest;
  readonly #warnings: string[] = [];
  /** The seconds to live of each lease, by its id. */
  readonly #leases: ScratchMap<number>;
  readonly #overdueLeases = new Set<string>();
  /** The keys that the backup's revision has deleted, and has not put again. */
  readonly #deleted: ScratchMap<0>;
  /**
   * The upper 32 bits of the ids of the leases that the export creates for keys with a TTL. No lease of the backup has them.
   */
  #ttlPrefix = 0x7474_6c00;
  /** The revision of the last row of keys, and how many rows have it. */
  #last = { revision: 1, rows: 0 };

  constructor(bolt: BoltWriter, request: ExportRequest) {
    this.#source = request.from;
    this.#bolt = bolt;
    this.#request = request;
    this.#deleted = new ScratchMap(request.directory);
    this.#leases = new ScratchMap(request.directory);
  }

  *write(): Generator<ExaminationProgress, Exported> {
    const bolt = this.#bolt;
    const { warnings, locksOut } = exportUsers(bolt, this.#readState());
    this.#warnings.push(...warnings);
    if (locksOut)
      this.#lose(
        "administrators",
        "authentication is enabled, and no administrator has a password that etcd can check",
        'run "kvraft auth disable" first, and set the passwords in etcd',
      );
    const counts = yield* this.#writeKeys();
    // Store no remaining TTL, so that each lease restarts in full. etcd would otherwise renew it by only that remainder for
    // ever.
    for (const [id, TTL] of this.#leases) bolt.add(id, encode("StoredLease", { ID: idOf(toHex(id)), TTL }));
    bolt.endBucket("lease");
    // Without a storage version, each etcd from 3.5 on takes the file.
    const { revision } = counts;
    if (revision > 1)
      for (const name of ["finishedCompactRev", "scheduledCompactRev"])
        bolt.add(toUtf8(name), rowKey(revision, 0));
    for (const name of ["meta", "alarm", "cluster", "members", "members_removed"]) bolt.endBucket(name);
    return { ...counts, warnings: this.#warnings };
  }

  close(): void {
    this.#leases.close();
    this.#deleted.close();
  }

  /** Notes the leases, and returns the rows about users. */
  #readState(): UserRow[] {
    const users: UserRow[] = [];
    for (const { storeKey, value } of this.#source.otherRows()) {
      if (storeKey[0] === usersPrefix) users.push(decodeUserRow(storeKey, value));
      if (storeKey[0] !== leasePrefix) continue;
      const [id, { ttlMs, deadlineMs }] = [leaseIdIn(storeKey), decodeLeaseTimes(value)];
      if (deadlineMs <= this.#source.backup.clockMs) this.#overdueLeases.add(id);
      else this.#leases.set(fromHex(id)!, Math.ceil(ttlMs / 1000));
      // If a lease has the prefix, take the next one. The ids come in ascending order, so no earlier lease has that.
      if (id.startsWith(this.#ttlPrefix.toString(16))) this.#ttlPrefix++;
    }
    return users;
  }

  *#writeKeys(): Generator<ExaminationProgress, Omit<Exported, "warnings">> {
    const { backup } = this.#source;
    let [keys, bytes, withBoth, overdue] = [0, 0, 0, 0];
    let hasEvents = false;
    for (const { kind, key } of this.#request.lastEvents) {
      hasEvents = true;
      if (kind !== "put") this.#deleted.set(key, 0);
    }
    for (const row of this.#source.keysByRevision(this.#request.directory)) {
      // Report at most 90% progress here. The rest is for hashing the file.
      yield { done: 0.9 * bytes, total: backup.bytes };
      if (this.#isOverdue(row)) {
        overdue++;
        continue;
      }
      if (row.key.length === 0) {
        this.#lose(
          "empty key",
          "etcd cannot hold the empty key, so a snapshot must leave it out",
          "delete that key",
        );
        continue;
      }
      if (row.modified === backup.revision) this.#deleted.delete(row.key);
      if (row.lease !== undefined && row.expires !== undefined) withBoth++;
      const until = row.lease === undefined ? row.expires : undefined;
      const record = keyValueOf(
        row.key,
        until === undefined ? row : { ...row, lease: this.#leaseUntil(until) },
      );
      this.#bolt.add(this.#nextRowKey(row.modified), encode("KeyValue", record));
      keys++;
      bytes += row.key.length + row.value.length;
    }
    const revision = this.#writeDeletions(overdue > 0, hasEvents);
    this.#bolt.endBucket("key");
    if (withBoth > 0)
      this.#warnings.push(`keys with both a lease and a TTL keep only the lease: ${withBoth}`);
    return { keys, bytes, revision };
  }

  /**
   * Writes the deletions of the file's last revision, and returns that revision. etcd serves a watch from it, which must
   * miss nothing. If the backup's revision cannot be shown whole, one more follows, so that such a watch ends as compacted.
   */
  #writeDeletions(hasOverdue: boolean, hasEvents: boolean): number {
    const saved = this.#source.backup.revision;
    const revision = saved > 1 && (hasOverdue || !hasEvents) ? saved + 1 : saved;
    const write = (key: Bytes): void =>
      this.#bolt.add(Buffer.concat([this.#nextRowKey(revision), toUtf8("t")]), encode("KeyValue", { key }));
    if (hasOverdue) {
      for (const row of this.#source.keysByRevision(this.#request.directory))
        if (this.#isOverdue(row)) write(row.key);
    } else for (const [key] of this.#deleted) write(key);
    // etcdutl takes the revision from the last row, also for --bump-revision. This one deletes a key that cannot exist.
    if (this.#last.revision < revision) write(emptyBytes);
    return revision;
  }

  #nextRowKey(revision: number): Bytes {
    if (revision !== this.#last.revision) this.#last = { revision, rows: 0 };
    return rowKey(revision, this.#last.rows++);
  }

  #isOverdue({ lease = "", expires = Number.POSITIVE_INFINITY }: BackupRow): boolean {
    return expires <= this.#request.nowMs || this.#overdueLeases.has(lease);
  }

  /** Keys that expire in the same second share a lease. */
  #leaseUntil(expires: number): string {
    const seconds = Math.ceil(Math.min(expires - this.#request.nowMs, ttlMsMax) / 1000);
    const id = this.#ttlPrefix.toString(16) + seconds.toString(16).padStart(8, "0");
    this.#leases.set(fromHex(id)!, seconds);
    return id;
  }

  #lose(loss: Loss, what: string, wayOut: string): void {
    if (!this.#request.accepted.includes(loss))
      throw new KvraftError(
        "FORMAT",
        `Cannot write a snapshot for etcd: ${what}; ${wayOut}, or pass --force to accept the loss`,
      );
    this.#warnings.push(what);
  }
}

function rowKey(revision: number, number: number): Bytes {
  const key = new Uint8Array(17);
  key[8] = underscore;
  for (let at = 7, rest = revision; rest > 0; at--, rest = Math.floor(rest / 256)) key[at] = rest % 256;
  for (let at = 16, rest = number; rest > 0; at--, rest = Math.floor(rest / 256)) key[at] = rest % 256;
  return key;
}
