import { expect, test } from "bun:test";
import type { Bytes } from "../../../src/lib/bytes.ts";
import { Expiry } from "../../../src/replica/expiry.ts";
import { commandOf, put, TimedReplica } from "../../support/state/timed-replica.ts";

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
    driver: { propose: (command) => ({ ok: true, index: log.push(command), term: 1 }), schedule: () => {} },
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

test.each([
  ["beside other writes in small commands, however long it takes", true, 256],
  ["faster when nobody writes", false, 800],
])(
  "keys that expire together go %s",
  (_, hasClients, countMax) => {
    const replica = new TimedReplica();
    for (let batch = 0; batch < 20; batch++)
      replica.propose(
        commandOf(Array.from({ length: 2000 }, (_, at) => put(`${batch}/${at}`, { expiry: { ttlMs: 10 } }))),
      );
    const log: Bytes[] = [];
    const time = { isRunning: true, prepare: () => true, nextStampMs: () => replica.nowMs };
    const driver = {
      propose: (command) => ({ ok: true, index: log.push(command), term: 1 }),
      schedule: () => {},
    };
    const expiry = new Expiry({ machine: replica.machine, driver, time });
    const counts: number[] = [];
    for (let applied = 0; replica.machine.firstExpiryMs < Number.POSITIVE_INFINITY;) {
      replica.nowMs += 20;
      Object.assign(time, { preparedMs: replica.nowMs, preparedWallMs: replica.wallMs });
      expiry.proposeIfDue();
      if (hasClients) log.push(commandOf([put("other")]));
      const { freedCount } = replica.machine;
      for (const command of log.slice(applied)) expiry.applied(++applied, replica.propose(command));
      counts.push(replica.machine.freedCount - freedCount);
    }
    expect(Math.max(...counts.slice(2))).toBe(countMax);
  },
  60_000,
);

test("with commits of 4 s, a key ends about a second after its time in the log, and then the log rests", () => {
  const replica = new TimedReplica();
  const log = [];
  const time = { isRunning: true, prepare: () => true, nextStampMs: () => replica.nowMs };
  const propose = (command) => ({ ok: true, index: log.push({ command, atMs: replica.nowMs }), term: 1 });
  const expiry = new Expiry({ machine: replica.machine, driver: { propose, schedule() {} }, time });
  const beganMs = replica.nowMs + 100;
  let [applied, endedMs] = [0, undefined];
  for (let nowMs = beganMs; nowMs < beganMs + 30_000; nowMs += 100) {
    while (log[applied]?.atMs <= nowMs - 4000) {
      const { command, atMs } = log[applied++];
      replica.nowMs = atMs;
      expiry.applied(applied, replica.propose(command));
      if (replica.machine.freedCount > 0) endedMs ??= atMs;
    }
    replica.nowMs = nowMs;
    Object.assign(time, { preparedMs: nowMs, preparedWallMs: replica.wallMs });
    if (nowMs === beganMs) {
      propose(commandOf([put("key", { expiry: { ttlMs: 10 } })]));
      expiry.commandProposed();
    }
    expiry.iterationBegins();
    expiry.tick();
  }
  expect(endedMs - beganMs).toBe(1000);
  expect(log.at(-1).atMs - beganMs).toBeLessThanOrEqual(5000);
});
