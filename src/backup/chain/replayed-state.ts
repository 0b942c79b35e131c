import { noteGarbage } from "../../env/collector.ts";
import { ScratchMap } from "../../env/tables/scratch-map.ts";
import { exactExpiryRow } from "../../kv/expiry/expiry-index.ts";
import { attachedPrefix, leasePrefix, metaKey, userKey, usersPrefix } from "../../kv/keys.ts";
import {
  attachedKeyIn,
  attachedRowKey,
  decodeLeaseTimes,
  encodeLeaseTimes,
  leaseIdIn,
  leaseRowKey,
  pinnedMark,
  unknownTtlMs,
} from "../../kv/lease/lease-rows.ts";
import { encodeMeta, readMeta } from "../../kv/meta.ts";
import { type Bytes, compareBytes, emptyBytes, keyAsMapKey } from "../../lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { decodeStateChange, encodeStateChange } from "../../wire/history/change-codec.ts";
import type { KeyPut, PlainRow, StateChange } from "../../wire/history/state-change.ts";
import type { Backup } from "../backup.ts";
import type { BackupReader } from "../backup-reader.ts";
import type { LastEvent } from "../last-events.ts";
import { type StateRow, userByte } from "../state-row.ts";

/** A full backup with changes on top. Keys lie in temporary files. Leases and users are in memory, as in a server. */
export class ReplayedState implements Disposable {
  /** The events of the last revision, if they are kept. */
  lastEvents: LastEvent[] | undefined;
  /** How many changes of keys were applied. */
  changeCount = 0;
  readonly #full: BackupReader;
  /** The last change of each key, encoded. */
  readonly #changed: ScratchMap<Bytes>;
  /** The rows of the store beside the keys. */
  readonly #others: ScratchMap<Bytes>;
  /** The time to live of each lease. */
  readonly #leases = new Map<string, number>();
  readonly #pinnedInFull = new Set<string>();
  #users: readonly PlainRow[];
  readonly #writer = new ByteWriter();

  constructor(full: BackupReader, directory: string, keepsLastEvents: boolean) {
    if (keepsLastEvents) this.lastEvents = [];
    const users: PlainRow[] = [];
    for (const { storeKey: key, value } of full.otherRows()) {
      if (key[0] === usersPrefix) users.push({ key, value });
      else if (key[0] === leasePrefix) this.#leases.set(leaseIdIn(key), decodeLeaseTimes(value).ttlMs);
      else if (key[0] === attachedPrefix && value.length > 0)
        this.#pinnedInFull.add(keyAsMapKey(attachedKeyIn(key)));
    }
    this.#users = users;
    this.#full = full;
    this.#changed = new ScratchMap(directory, "large");
    this.#others = new ScratchMap(directory);
  }

  apply(change: StateChange): void {
    if (change.kind === "revision") this.lastEvents &&= [];
    else if (change.kind === "users") this.#users = change.rows;
    else if (change.kind === "forget leases") this.#leases.clear();
    else if (change.kind !== "lease") this.#changeKey(change);
    else if (change.ttlMs === 0) this.#leases.delete(change.id);
    else this.#leases.set(change.id, change.ttlMs);
  }

  /**
   * Yields the rows of the state in the order of the store. Before them it yields undefined once for each key, because the
   * rows of leased and expiring keys need a pass of their own. Every lease has its full time to live.
   */
  *rows(meta: Pick<Backup, "level" | "revision" | "clockMs">): Generator<StateRow | undefined> {
    for (const put of this.keys()) {
      this.#indexLifetime(put);
      yield;
    }
    const others = this.#others;
    for (const [id, ttlMs] of this.#leases)
      others.set(leaseRowKey(id), encodeLeaseTimes({ ttlMs, deadlineMs: meta.clockMs + ttlMs }));
    for (const { key, value } of this.#users) others.set(key, value);
    others.set(metaKey, encodeMeta({ ...readMeta({ get: () => undefined }), ...meta }));
    // The keys go before the first row that sorts after them, at the latest the meta row. That exhausts the generator.
    const keys = this.keys();
    for (const [key, value] of others) {
      if (key[0]! > userByte) for (const put of keys) yield { ...put.record, key: userKey(put.key) };
      yield { key, value, created: meta.revision, modified: meta.revision, count: 1 };
    }
  }

  /** Merges the keys of the full backup with the changed ones. */
  *keys(): Generator<KeyPut> {
    using saved = this.#savedKeys();
    let next = saved.next();
    for (const [key, encoded] of this.#changed) {
      for (; !next.done && compareBytes(next.value.key, key) <= 0; next = saved.next())
        if (compareBytes(next.value.key, key) < 0) yield next.value;
      noteGarbage(key.length + encoded.length);
      const change = decodeStateChange(new ByteReader(encoded));
      if (change.kind === "put") yield change;
    }
    for (; !next.done; next = saved.next()) yield next.value;
  }

  [Symbol.dispose](): void {
    this.#changed.close();
    this.#others.close();
  }

  #changeKey(change: Extract<StateChange, { key: Bytes }>): void {
    this.#writer.clear();
    encodeStateChange(this.#writer, change);
    this.#changed.set(change.key, this.#writer.view());
    this.lastEvents?.push({ kind: change.kind, key: change.key });
    this.changeCount++;
  }

  #indexLifetime({ key, record: { lease, expires }, ttlMs, isPinned }: KeyPut): void {
    if (expires !== undefined) this.#others.set(...exactExpiryRow(key, expires));
    if (lease === undefined) return;
    this.#others.set(attachedRowKey(lease, key), isPinned ? pinnedMark : emptyBytes);
    if (!this.#leases.has(lease)) this.#leases.set(lease, ttlMs || unknownTtlMs);
  }

  *#savedKeys(): Generator<KeyPut> {
    for (const record of this.#full.rows()) {
      if ("storeKey" in record) continue;
      const isPinned = record.lease !== undefined && this.#pinnedInFull.has(keyAsMapKey(record.key));
      yield { kind: "put", key: record.key, record, ttlMs: 0, isPinned };
    }
  }
}
