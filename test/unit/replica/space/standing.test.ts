import { expect, test } from "bun:test";
import { hasClearlyMore, heldBytesOn, offerBeside, shareOf } from "../../../../src/replica/space/standing.ts";

const inStep = (heldBytes: number) => ({ heldBytes, isAhead: false });
const ahead = (heldBytes: number) => ({ heldBytes, isAhead: true });

test.each([
  ["a member with a file system of its own has all free space", [], 900],
  ["members that are in step get equal shares, whatever they hold", [inStep(700), inStep(0)], 300],
  ["a lagging member may grow to the size that the others may reach", [ahead(400), ahead(400)], 500],
  ["a member that is ahead but holds less takes nothing from the share", [ahead(0), inStep(100)], 300],
  ["a share is never more than the free space", [ahead(5000), ahead(5000)], 900],
])("%s", (_, sharers, shareBytes) => {
  expect(shareOf(900, 100, sharers)).toBe(shareBytes);
});

test("a file system holds the log, the store, or both", () => {
  const usage = { logBytes: 1, storeBytes: 20 };
  expect(["log", "store", "data"].map((holds) => heldBytesOn(holds, usage))).toEqual([1, 20, 21]);
});

const system = (id: string, offeredBytes: number, holds = "data", writableBytes = 0) => ({
  id,
  offeredBytes,
  holds,
  writableBytes,
});
const disk = (id: string, offeredBytes: number, more = {}) => ({
  fileSystems: [system(id, offeredBytes)],
  ...more,
});
const apart = (id: string, storeBytes: number, logBytes: number, scarce = "log") => ({
  fileSystems: [
    system(`${id} store`, storeBytes, "store", Number(scarce !== "store")),
    system(`${id} log`, logBytes, "log", Number(scarce !== "log")),
  ],
});
const full = (...free: number[]) => ({
  isFull: true,
  fileSystems: free.map((freeBytes) => ({ ...system("b", 100), freeBytes, totalBytes: 6400 })),
});
const atQuota = (waits) => ({ fileSystems: [system("b", 100, "data", 1)], waits });
const unmeasured = { fileSystems: [] };

test("an offer is compared with that for the same purpose, and not with one on the same file system", () => {
  const other = apart("b", 1, 2);
  const offers = ["data", "store", "log"].map((holds) => offerBeside({ holds, id: "a" }, other));
  expect([...offers, offerBeside({ holds: "log", id: "b log" }, other)]).toEqual([1, 1, 2, undefined]);
});

test.each([
  ["a disk that is over a tenth larger", disk("b", 1000), disk("a", 899), true],
  ["a disk that is a tenth larger", disk("b", 1000), disk("a", 900), false],
  ["a larger share of the same disk", disk("a", 1000), disk("a", 100, { waits: "log" }), false],
  ["the same disk, beside a log that a quota stops", disk("b", 100), atQuota("log"), true],
  ["the same disk, beside a store that a quota stops", disk("b", 100), atQuota("store"), true],
  ["the same disk, beside a member that writes", disk("b", 100), atQuota(undefined), false],
  [
    "the same disk, beside a store that waits for its share",
    disk("b", 100),
    disk("b", 100, { waits: "store" }),
    false,
  ],
  ["the same disk, which is full for both", full(100), atQuota("log"), false],
  ["a larger disk that is full", disk("b", 1000, { isFull: true }), disk("a", 100), false],
  [
    "a full disk with a reserve, beside one that cannot write",
    full(100, 100),
    disk("a", 100, { waits: "log" }),
    true,
  ],
  [
    "a full disk with a few blocks, beside one that cannot write",
    full(100, 99),
    disk("a", 100, { waits: "log" }),
    false,
  ],
  [
    "an equal disk for log and store, beside a scarce one for the log",
    disk("b", 100),
    apart("a", 100, 100),
    false,
  ],
  [
    "an equal disk, beside one whose reserve is taken",
    disk("b", 100),
    disk("a", 100, { missingBytes: 1 }),
    true,
  ],
  [
    "a larger disk that cannot write",
    disk("b", 1000, { waits: "store" }),
    disk("a", 100, { waits: "log" }),
    false,
  ],
  ["a larger disk whose reserve is taken", disk("b", 1000, { missingBytes: 1 }), disk("a", 100), false],
  ["a larger disk for the log, which is scarce", apart("b", 100, 1000), apart("a", 100, 100), true],
  [
    "a larger disk for the log, while the store's is scarce",
    apart("b", 100, 1000),
    apart("a", 100, 100, "store"),
    false,
  ],
  ["a disk of unknown size", unmeasured, disk("a", 100), true],
  ["any disk, beside one of unknown size that writes", disk("b", 1000), unmeasured, false],
  [
    "any disk, beside one of unknown size that cannot write",
    disk("b", 1),
    { ...unmeasured, waits: "log" },
    true,
  ],
])("whether %s has clearly more space", (_, other, own, isMore) => {
  expect(hasClearlyMore(other, own)).toBe(isMore);
});
