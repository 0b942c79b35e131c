import { expect, test } from "bun:test";
import type { Bytes } from "../../../src/lib/bytes.ts";
import { Expiry } from "../../../src/replica/expiry.ts";
import { commandOf, put, TimedReplica } from "../kv/timed-replica.ts";

test("expiry keeps up with clients that put more keys in each commit than one command can expire", () => {
  const replica = new TimedReplica();
  const log: Bytes[] = [];
  const time = {
    isRunning: true,
    prepare: () => true,
    nextStampMs: () => replica.nowMs,
    preparedMs: 0,
    preparedWallMs: 0,
  };
  const expiry = new Expiry({
    machine: replica.machine,
    driver: { start: (command) => ({ ok: true, index: log.push(command), term: 1 }), schedule: () => {} },
    time,
  });
  // The clients put 8000 keys a second. The leader commits once a second.
  for (let batch = 1, applied = 0; batch <= 48; batch++) {
    replica.nowMs += 250;
    Object.assign(time, { preparedMs: replica.nowMs, preparedWallMs: replica.wallMs });
    expiry.proposeIfDue();
    log.push(
      commandOf(Array.from({ length: 2000 }, (_, at) => put(`${batch}/${at}`, { expiry: { ttlMs: 10 } }))),
    );
    if (batch % 4 === 0)
      for (const command of log.slice(applied)) expiry.applied(++applied, replica.propose(command));
  }
  expect(replica.wallMs - replica.machine.firstExpiryMs).toBeLessThan(4000);
}, 60_000);
