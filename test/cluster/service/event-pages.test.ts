import { expect, spyOn, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { ColdRead } from "../../../src/lib/cold-read.ts";
import { EventPages } from "../../../src/service/watch/event-pages.ts";
import { keptEvent, RecentEvents } from "../../../src/service/watch/recent-events.ts";
import { recentBytesMax } from "../../../src/service/watch/watch-limits.ts";
import { compactCommand } from "../../../src/wire/command.ts";
import { put, TimedReplica } from "../../support/state/timed-replica.ts";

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

/** Returns a function that gives the events of the revisions [from, end) as a watcher gets them from the history. */
function replayOf({ machine }) {
  const pages = new EventPages({ monotonicMs: () => 0 }, machine, new RecentEvents());
  const all = [...machine.eventsFrom(2)].map(({ revision, kind, key }) => keptEvent(revision, kind, key, 1));
  const selection = {
    range: { start: toUtf8("") },
    kinds: ["put"],
    withPrevious: true,
    mayLackPrevious: true,
  };
  const watcher = { part: 0, passed: 0, scale: 1, bucket: { recent: [], watcherCount: 1 }, selection };
  return (from, end) => {
    const events = all.filter(({ revision }) => revision < end);
    return pages.next({ ...watcher, revision: from }, events, { revision: end, part: 0 }).page.events;
  };
}

test("a replay with previous values reads each version about once, and shows none that is compacted", () => {
  const replica = new TimedReplica(7);
  for (let at = 0; at < 101; at++) replica.run(put("k"));
  const replay = replayOf(replica);
  const reads = spyOn(replica.machine, "getRecordAt");
  expect(replay(2, 102).at(-1).previous.modified).toBe(100);
  expect(reads).toHaveBeenCalledTimes(102);
  replica.propose(compactCommand(102, 0));
  expect(replay(102, 103)).toMatchObject([{ revision: 102, previous: undefined }]);
});

test("watchers at any two revisions get the store's previous values", () => {
  const replica = new TimedReplica(7);
  for (let life = 0; life < 2; life++) {
    for (let at = 0; at < 4; at++)
      replica.run(...["a", "b", "k"].map((name) => put(name, { value: toUtf8(name) })));
    replica.run({ type: "delete", key: toUtf8("k"), returnsPrevious: false });
  }
  const replay = replayOf(replica);
  const revisions = Array.from({ length: 10 }, (_, at) => 2 + at);
  const events = revisions
    .flatMap((one) => revisions.flatMap((other) => [one, other]))
    .flatMap((at) => replay(at, at + 1));
  expect(events).toHaveLength(480);
  for (const { key, revision, previous } of events)
    expect(previous).toEqual(replica.machine.getRecordAt(key, revision - 1));
});
