import { expect, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { ColdRead } from "../../../src/lib/cold-read.ts";
import { EventPages } from "../../../src/service/watch/event-pages.ts";
import { keptEvent, RecentEvents } from "../../../src/service/watch/recent-events.ts";
import { recentBytesMax } from "../../../src/service/watch/watch-limits.ts";

test("values that are read ahead of one that is still on the disk keep to the cache's limit", () => {
  const read = [];
  const machine = {
    compactRevision: 0,
    getRecordAt(_, revision) {
      read.push(revision);
      if (revision === 1) throw new ColdRead();
      return { modified: revision, value: new Uint8Array(recentBytesMax) };
    },
  };
  const recent = new RecentEvents();
  const bucket = { recent: [], watcherCount: 1 };
  for (const revision of [1, 2]) recent.add(keptEvent(revision, "put", toUtf8("k"), 1), [bucket]);
  const selection = { range: { start: toUtf8("k"), end: toUtf8("l") }, kinds: ["put"] };
  const watcher = { revision: 1, part: 0, passed: 0, scale: 1, bucket, selection };
  const pages = new EventPages({ monotonicMs: () => 0 }, machine, recent);
  expect(() => pages.next(watcher, bucket.recent, { revision: 3, part: 0 })).toThrow(ColdRead);
  expect(read).toEqual([1, 2]);
  expect(recent.bytes).toBeLessThanOrEqual(recentBytesMax);
});
