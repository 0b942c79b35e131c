import { expect, test } from "bun:test";
import { pointOf } from "../../../src/cli/snapshot/point-flag.ts";
import { snapshotRestoreCommand } from "../../../src/cli/snapshot/restore.ts";

const read = (text) => pointOf({ flags: new Map([["to", text]]) }, snapshotRestoreCommand);

test.each([
  "2021-11-25T08:00:00Z",
  "2021-11-25T08:00Z",
  "2021-11-25T09:00:00.000000000+01:00",
  "2021-11-25 08:00:00 UTC",
  "2021-11-25 09:00:00 +0100",
  "2021-11-25 03:00:00 -0500 EST",
  "20211125T080000.000Z",
  "@1637827200",
  "Thu Nov 25 08:00:00 UTC 2021",
  "Thu Nov 25 09:00:00 CET 2021",
  "Thu Nov 25 11:00:00 +03 2021",
  "Thu Nov 25 03:00:00 AM EST 2021",
  "Thu 25 Nov 2021 05:00:00 PM JST",
  "Thu, 25 Nov 2021 13:30:00 +0530",
  "Thu Nov 25 09:00:00 2021 +0100",
  "Thu 2021-11-25 09:00:00 CET",
])("--to %s is a time", (text) => expect(read(text).timeMs).toBe(Date.UTC(2021, 10, 25, 8)));

test("a number is a revision, and with a unit it is an age", () => {
  expect(read("10")).toEqual({ revision: 10, timeMs: Infinity });
  const beforeMs = Date.now();
  for (const text of ["10m", "10 minutes ago", "10m ago"])
    expect(read(text).timeMs + 600_000).toBeWithin(beforeMs, Date.now() + 1);
  expect(read("an hour ago").timeMs + 3_600_000).toBeWithin(beforeMs, Date.now() + 1);
});

test.each([
  ["2021-11-25T08:00:00", "no time zone"],
  ["2021-11-25 08:00", "no time zone"],
  ["2021-11-25", "no time zone"],
  ["Thu Nov 25 08:00:00 IST 2021", "several offsets"],
  ["Thu Nov 25 08:00:00 2021", "no time zone"],
  ["10 ago", "must be"],
  ["@1637827200000", "in the future"],
  ["2999-01-01T00:00Z", "in the future"],
  ...["2021-02-30T00:00Z", "2021-11-25 08:00 CST", "01/02/2021", "0", "-5", ""].map((text) => [
    text,
    "must be",
  ]),
])("--to %j is refused", (text, why) => expect(() => read(text)).toThrow(why));
