import { expect, test } from "bun:test";
import { Scope } from "../../../src/env/tasks/scope.ts";
import { KeyCount } from "../../../src/replica/key-count.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";
import { put, TimedReplica } from "../../support/state/timed-replica.ts";

test("few keys are counted at once, and many in the background", () => {
  const [replica, clock] = [new TimedReplica(5), new ManualClock()];
  const keys = new KeyCount(new Scope(clock), replica.machine);
  expect(keys.ask()).toBe(0);
  replica.run(put(""), put("a"));
  expect(keys.ask()).toBe(2);
  replica.run(...Array.from({ length: 9000 }, (_, at) => put(`k${at}`)));
  expect(keys.ask()).toBe(2);
  clock.run(1000);
  expect(keys.ask()).toBe(9002);
  replica.db.close();
});
