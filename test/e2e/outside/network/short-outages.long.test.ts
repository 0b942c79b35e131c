// Goal: a short outage between a follower and the leader fails no write, through any port.
import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../../support/processes/processes.ts";
import { directions, makeLan } from "./faults.ts";
import { startCluster } from "./members.ts";
import { writersAt } from "./short-outages.ts";

afterAll(cleanUp);

test("no write fails in outages from 50 ms to 3 s, in either direction, or at a reset", async () => {
  await using cluster = await startCluster("kvraft", await makeLan(3));
  const { members } = cluster;
  using writers = writersAt(members[1], members);
  const failures = [];
  for (const ms of [50, 400, 700, 3000, undefined])
    for (const direction of directions)
      for (const [name, { done, errors }] of Object.entries(await writers.through({ direction, ms }))) {
        expect(done).toBeGreaterThan(0);
        if (errors.length > 0) failures.push(`${ms ?? "reset"}, ${direction}, ${name}: ${errors[0]}`);
      }
  expect(failures).toEqual([]);
  expect(members[1].log).toContain("another one was made beside it");
});
