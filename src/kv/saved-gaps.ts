/**
 * The large gaps among the clients' keys are saved in a local row, so that a restart does not pass their tombstones again.
 *
 *     gaps := revision varint, (start bytes, end bytes, since varint, tombstones varint)*
 *
 * The row counts only at its revision. An older build leaves it as it is, while it changes keys.
 */
import { compareBytes, emptyBytes } from "../lib/bytes.ts";
import { ByteReader, ByteWriter } from "../lib/codec.ts";
import { gapsKey, userKey, userKeysEnd } from "./keys.ts";
import type { StateStore } from "./state-store.ts";

const tombstonesMin = 1024;
const rowBytesMax = 32 * 1024;

export function saveGaps(store: StateStore, revision: number): void {
  const writer = new ByteWriter();
  writer.varint(revision);
  const [headBytes, first] = [writer.length, userKey(emptyBytes)];
  for (const gap of store.gaps) {
    // Save only the part of a gap among the clients' keys, because the store's other rows change without a new revision.
    const start = compareBytes(gap.start, first) < 0 ? first : gap.start;
    const end = compareBytes(gap.end, userKeysEnd) > 0 ? userKeysEnd : gap.end;
    if (gap.tombstones < tombstonesMin || compareBytes(start, end) >= 0 || writer.length > rowBytesMax)
      continue;
    writer.bytes(start);
    writer.bytes(end);
    writer.varint(gap.since);
    writer.varint(gap.tombstones);
  }
  if (writer.length > headBytes) store.put(gapsKey, writer.view(), revision);
}

export function loadGaps(store: StateStore, revision: number): void {
  const row = store.get(gapsKey);
  const reader = row && new ByteReader(row);
  if (reader?.varint() !== revision) return;
  while (reader.remaining > 0)
    store.addGap({
      start: reader.bytes(),
      end: reader.bytes(),
      since: reader.varint(),
      tombstones: reader.varint(),
    });
}
