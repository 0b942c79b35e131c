import { expect, test } from "bun:test";
import { RevisionsInUse } from "../../../src/replica/history/revisions-in-use.ts";
import { Authorizer } from "../../../src/service/access/authorizer.ts";
import type { PageRead } from "../../../src/service/caller.ts";
import { ReadQueue } from "../../../src/service/read-queue.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";
import { Replica } from "../../support/state/replica.ts";

test("a page is not read for a client that has stopped waiting, so that many clients cannot waste all work", () => {
  const [clock, replica] = [new ManualClock(), new Replica()];
  const reads = new ReadQueue(
    {
      ...{ clock, machine: replica.machine, driver: { applied: { index: 0, term: 0 } } },
      ...{ time: { leaseMs: 0 }, history: { inUse: new RevisionsInUse(clock, 60_000) } },
    },
    { authorizer: new Authorizer(replica.machine.users), standby: () => ({ ageMs: 0 }) },
  );
  const outcomes: string[] = [];
  const source = { isOpen: true, isBacklogged: () => false };
  const everything = { start: new Uint8Array(0), end: undefined };
  const page = (name: string, deadlineMs: number): PageRead => ({
    ...{
      type: "page",
      source,
      isStale: false,
      leaseMs: 0,
      mayForward: false,
      remainingMs: 1500,
      waitingBytes: 0,
      deadlineMs,
    },
    range: { reads: "keys", isReverse: false, revision: 0, limit: 0, bytesMax: 0, keys: everything },
    page: () => outcomes.push(`${name} read`),
    refused: (status) => outcomes.push(`${name} ${status}`),
    done: () => {},
    unknown: () => {},
  });
  const startMs = clock.monotonicMs();
  reads.add([page("first", startMs + 1500), page("second", startMs + 2500)]);
  clock.standStill(2000);
  reads.iterationBegins();
  reads.answer();
  expect(outcomes).toEqual(["first ErrBusy", "second read"]);
  replica.db.close();
});
