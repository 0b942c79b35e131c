/** Gives a node's store the state that a backup and a restore would give it, and writes only the rows that differ. */

import { attachedPrefix, eventPrefix, leasePrefix, localPrefix, metaKey } from "../kv/keys.ts";
import { readMeta } from "../kv/meta.ts";
import type { Store } from "../leveldb/store.ts";
import { emptyBytes } from "../lib/bytes.ts";
import { expiryPrefix } from "../wire/expiry-row.ts";
import { historyLevel } from "../wire/feature-level.ts";
import { eventRowsOf } from "./last-events.ts";
import { restoredLease, restoredMeta } from "./restored-state.ts";
import { kindOfRow, userByte } from "./state-row.ts";

/**
 * The key prefixes of the store's rows that a restore leaves unchanged. Later merges drop the old events, as after any
 * compaction.
 */
const unchanged: ReadonlySet<number> = new Set([attachedPrefix, eventPrefix, userByte, expiryPrefix]);

/** The history ends at `revision`. Yields after each row. Throws FORMAT for a row of an unknown kind. */
export function* restoreInPlace(
  store: Store,
  revision: number,
  supported: number,
): Generator<undefined, void> {
  const meta = readMeta(store, supported);
  const rows = store.newIterator({ showsDeletions: true, isLazy: true });
  try {
    for (rows.seekToFirst(); rows.valid(); yield) {
      const key = rows.key();
      if (unchanged.has(key[0]!)) {
        rows.seek(Uint8Array.of(key[0]! + 1));
        continue;
      }
      if (!rows.isDeleted()) {
        if (key[0] === leasePrefix) store.put(key, restoredLease(rows.value(), meta), revision);
        else if (key[0] === localPrefix[0] || kindOfRow({ key }) === "left out") store.delete(key, revision);
      }
      rows.next();
    }
  } finally {
    rows.close();
  }
  const jumps = revision !== meta.revision;
  // Write a dummy history row just before the new revision. A lookup finds the last row before a revision, and must not find
  // one of the old cluster, whose times differ.
  if (jumps && meta.level >= historyLevel)
    for (const { key, value } of eventRowsOf(revision - 1, [{ kind: "delete", key: emptyBytes }]))
      store.put(key, value, revision);
  const state = { ...meta, ...(meta.walkFrom.length > 0 && { expiringKeys: 0 }) };
  store.put(metaKey, restoredMeta(state, revision, jumps ? 0 : meta.historyBytes), revision);
  store.raiseHistoryFloor(revision);
}
