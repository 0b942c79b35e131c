import { expect, test } from "bun:test";
import * as sizes from "../../../../src/replica/space/budget.ts";

const [kibibyte, mebibyte, gibibyte] = [2 ** 10, 2 ** 20, 2 ** 30];

/** The budget of a file system that offers 128 MiB, so that a unit and a segment are 1 MiB. All figures are in MiB. */
function budgetOf(holds: string, free: number, given = {}, otherOffers = []) {
  const usage = {
    ...{
      logBytes: 3,
      storeBytes: 100,
      pinnedBytes: 0,
      preparedBytes: 0,
      unloggedBytes: 0,
      unflushedBytes: 0,
    },
    ...{
      segmentBytesMax: 64,
      mergeBytes: 5,
      unbegunMergeBytes: 5,
      deletionBytes: 2,
      expiryBytes: 7,
      ...given,
    },
  };
  const budget = sizes.budgetOf(
    { holds, freeBytes: free * mebibyte, otherOffers: otherOffers.map((each) => each * mebibyte) },
    Object.fromEntries(Object.entries(usage).map(([name, value]) => [name, value * mebibyte])),
  );
  return Object.fromEntries(
    Object.entries(budget).map(([name, value]) => [name, name.endsWith("Bytes") ? value / mebibyte : value]),
  );
}

test("the reserve is the sum of deletions, grace, a unit, expiry and a merge", () => {
  expect(budgetOf("data", 25)).toMatchObject({
    ...{ offeredBytes: 128, unitBytes: 1, costPerByte: 2.25, deletionBytes: 2, passingBytes: 0 },
    ...{ reservedBytes: 2 + 1 + 1 + 7 + 5, headroomBytes: 9, isReserveTaken: false, lackingBytes: 1 },
  });
});

test.each([
  ["deletions get at least a unit", 25, { deletionBytes: 0 }, { deletionBytes: 1, headroomBytes: 10 }],
  ["deletions get at most four units", 25, { deletionBytes: 50 }, { deletionBytes: 4, headroomBytes: 7 }],
  [
    "deletions get what a merge has taken already",
    25,
    { unbegunMergeBytes: 2 },
    { deletionBytes: 5, headroomBytes: 9 },
  ],
  [
    "a short log keeps the space for its segments",
    27,
    { logBytes: 1 },
    { reservedBytes: 18, passingBytes: 0 },
  ],
  ["a long log will come free", 20, { logBytes: 8 }, { reservedBytes: 16, passingBytes: 5 }],
  ["smaller segments leave more of it", 25, { segmentBytesMax: 0.5 }, { passingBytes: 1.5 }],
  ["pinned files will come free", 21, { pinnedBytes: 4 }, { offeredBytes: 128, passingBytes: 4 }],
  [
    "entries that are not logged yet take the log and the store",
    25,
    { unloggedBytes: 4 },
    { headroomBytes: 0, passingBytes: 4 },
  ],
  ["a flush is promised", 25, { unflushedBytes: 4 }, { headroomBytes: 4 }],
  [
    "the files of a flush count once",
    23,
    { unflushedBytes: 4, preparedBytes: 2 },
    { offeredBytes: 128, headroomBytes: 4 },
  ],
  ["the files of a merge are no credit", 23, { preparedBytes: 2 }, { headroomBytes: 7 }],
  [
    "a flush that just fits lets the log shrink",
    20,
    { logBytes: 8, unflushedBytes: 16 },
    { passingBytes: 5 },
  ],
  ["a log does not shrink without its flush", 20, { logBytes: 8, unflushedBytes: 17 }, { passingBytes: 0 }],
  ["a merge that fits leaves the reserve usable", 5.25, { storeBytes: 119.75 }, { isReserveTaken: false }],
  [
    "so does one that fits once the log is cut",
    3,
    { storeBytes: 119, logBytes: 6 },
    { isReserveTaken: false },
  ],
  [
    "without space for a merge the reserve is taken",
    5.125,
    { storeBytes: 119.875 },
    { isReserveTaken: true },
  ],
  [
    "the lacking bytes restore all of the reserve",
    4,
    { storeBytes: 119, logBytes: 5 },
    { lackingBytes: expect.closeTo(12) },
  ],
])("%s", (_, free, usage, expected) => {
  expect(budgetOf("data", free, usage)).toMatchObject(expected);
});

test("a file system that holds only the log or only the store reserves only for that", () => {
  const usage = {
    pinnedBytes: 2,
    preparedBytes: 1,
    unflushedBytes: 4,
    unloggedBytes: 1,
    unbegunMergeBytes: 4,
  };
  expect(budgetOf("log", 125, usage)).toMatchObject({
    ...{
      offeredBytes: 128,
      costPerByte: 1,
      reservedBytes: 3,
      headroomBytes: 121,
      passingBytes: 1,
      deletionBytes: 1,
    },
  });
  expect(budgetOf("store", 25, usage)).toMatchObject({
    ...{
      offeredBytes: 128,
      costPerByte: 1.25,
      reservedBytes: 16,
      headroomBytes: 3.75,
      passingBytes: 2,
      deletionBytes: 3,
    },
  });
  expect(budgetOf("log", 1, { logBytes: 3 }).isReserveTaken).toBe(false);
});

test("a member budgets by the smallest disk that is at most a tenth smaller", () => {
  const headroomBeside = (...offers) => budgetOf("data", 25, {}, offers).headroomBytes;
  expect([headroomBeside(500), headroomBeside(126, 120, 500), headroomBeside(115)]).toEqual([9, 1, 9]);
});

test.each([
  ["segmentBytesOn", sizes.segmentBytesOn, [64 * kibibyte, 8 * mebibyte, gibibyte]],
  ["memtableBytesOn", sizes.memtableBytesOn, [128 * kibibyte, 32 * mebibyte, 32 * gibibyte]],
  ["fileBytesOn", sizes.fileBytesOn, [32 * kibibyte, 2 * mebibyte, 8 * mebibyte]],
  ["reserveFileBytesOn", sizes.reserveFileBytesOn, [16 * kibibyte, 2 * mebibyte, 2 * mebibyte]],
  ["spareSegmentBytesOn", sizes.spareSegmentBytesOn, [64 * kibibyte, 8 * mebibyte, 8 * mebibyte]],
])("%s a disk of 1 MiB, 1 GiB and 1 TiB", (_, bytesOn, expected) => {
  expect([mebibyte, gibibyte, 1024 * gibibyte].map(bytesOn)).toEqual(expected);
});

test("the unit and the grace have bounds", () => {
  const unitOn = (free: number) => budgetOf("log", free, { logBytes: 0 }).unitBytes;
  expect([unitOn(1), unitOn(1024 * 1024)]).toEqual([1 / 32, 128]);
  expect([mebibyte, gibibyte].map(sizes.graceBytesOf)).toEqual([mebibyte, 2 * mebibyte]);
});
