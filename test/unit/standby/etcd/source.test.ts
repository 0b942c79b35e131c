import { expect, test } from "bun:test";
import { encode } from "../../../../src/etcd-format/wire/encode.ts";
import { DecodeError } from "../../../../src/lib/codec.ts";
import { mergeUsers } from "../../../../src/standby/etcd/etcd-users.ts";
import { LeaseList } from "../../../../src/standby/etcd/lease-list.ts";
import {
  digestOf,
  putsOfDigest,
  revisionsIn,
  splitResponse,
} from "../../../../src/standby/etcd/revisions.ts";

const put = (modRevision, key, fields = {}) => ({
  kv: { key, modRevision, createRevision: 2, version: 1, ...fields },
});
const deletion = (modRevision, key) => ({ type: 1, kv: { key, modRevision } });
const eventsOf = (events) => splitResponse(encode("WatchResponse", { events })).events;
const revisionsOf = (events) => [...revisionsIn(eventsOf(events))].filter(Boolean);
const named = ({ revision, changes }) => [
  revision,
  ...changes.map(({ kind, key }) => `${kind} ${Buffer.from(key)}`),
];

test("the head of a response is read without its events, whatever bytes it has", () => {
  // 90 is the tag of the events.
  const header = { clusterId: 2n ** 64n - 1n, memberId: 90, revision: 90 };
  const { head, events } = splitResponse(
    encode("WatchResponse", {
      header,
      watchId: -1n,
      compactRevision: 90,
      cancelReason: "Z",
      events: [put(2, "a")],
    }),
  );
  expect(head).toMatchObject({
    header: { revision: 90n },
    compactRevision: 90n,
    cancelReason: "Z",
    events: [],
  });
  expect(events).toEqual(eventsOf([put(2, "a")]));
});

test("a revision keeps the last event of each key", () => {
  const events = [
    put(2, "b"),
    put(2, "a"),
    deletion(2, "b"),
    deletion(3, "a"),
    put(3, "a"),
    put(4, "a"),
    put(4, "b"),
  ];
  expect(revisionsOf(events).map(named)).toEqual([
    [2, "put a", "delete b"],
    [3, "put a"],
    [4, "put a", "put b"],
  ]);
});

test("a long revision is read in steps", () => {
  const steps = [...revisionsIn(eventsOf(Array.from({ length: 5000 }, (_, at) => deletion(2, `k${at}`))))];
  expect([steps.length > 4, steps.at(-1).changes.length]).toEqual([true, 5000]);
});

test("corrupt events are refused", () => {
  const whole = eventsOf([put(2, "a")]);
  for (const bytes of [whole.subarray(0, -1), eventsOf([{}]), Uint8Array.of(...whole, 8, 1)])
    expect(() => [...revisionsIn(bytes)]).toThrow(DecodeError);
  expect(() => revisionsOf([put(2, "a", { version: -1n })])).toThrow("it has the number -1");
});

test("a digest tells revisions apart, and keeps its puts when a compaction drops the deletions", () => {
  const digest = (...events) => digestOf(revisionsOf(events)[0].changes);
  const fields = [{}, { value: "v" }, { version: 2 }, { createRevision: 3 }, { lease: 1 }];
  const all = [
    ...fields.map((each) => digest(put(5, "a", each))),
    digest(put(5, "av")),
    digest(deletion(5, "a")),
    digest(deletion(5, "b")),
    digest(put(5, "a"), deletion(5, "b")),
  ];
  expect(new Set([0, ...all.filter(Number.isSafeInteger)]).size).toBe(all.length + 1);
  expect([putsOfDigest(all.at(-1)), putsOfDigest(all.at(-2))]).toEqual([putsOfDigest(all[0]), 0]);
});

test("a user keeps the number of its name, and no number is given twice", () => {
  const user = (name, principal, hash, generation = 1) => ({
    kind: "user",
    name,
    principal,
    generation,
    hash,
    roles: [],
  });
  const meta = (lastPrincipal) => ({ kind: "meta", isEnabled: true, revision: 1, lastPrincipal, resets: [] });
  const before = [meta(7), user("b", 2, "same", 3), user("c", 5, "old"), user("gone", 7, "")];
  expect(mergeUsers(before, [user("a", 1, ""), user("b", 2, "same"), user("c", 3, "new"), meta(3)])).toEqual([
    user("a", 8, ""),
    user("b", 2, "same", 3),
    user("c", 5, "new", 2),
    meta(8),
  ]);
});

test("a lease that only a key has named ends too, but not by a list that is older than that key", async () => {
  const list = new LeaseList(new Map(), () => false);
  const read = async (ids, meanwhile = () => {}) => {
    const answers = {
      LeaseLeases: { leases: ids.map((ID) => ({ ID })) },
      LeaseTimeToLive: { grantedTTL: 5n },
    };
    const used = list.takeUsed();
    meanwhile();
    const { changes, keep } = await list.read({ call: async (method) => answers[method] }, false, used);
    keep();
    return changes.map(({ kind, id, ttlMs }) => (kind === "lease" ? `${Number(id)}: ${ttlMs}` : kind));
  };
  expect(await read([1n])).toEqual(["forget leases", "1: 5000"]);
  expect(await read([1n], () => list.use("0000000000000002"))).toEqual([]);
  expect(await read([3n])).toEqual(["3: 5000", "1: 0", "2: 0"]);
});
