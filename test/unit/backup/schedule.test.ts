import { expect, test } from "bun:test";
import { formatBackupName } from "../../../src/backup/backup-name.ts";
import { NoChain } from "../../../src/backup/schedule/backup-member.ts";
import { SharedRecord } from "../../../src/backup/schedule/backup-record.ts";
import { BackupSchedule } from "../../../src/backup/schedule/backup-schedule.ts";
import { Prng } from "../../../src/env/prng.ts";
import { noKeys } from "../../../src/env/storage/backup-keys.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";

const clusterId = "00000000000000aa";
const everyMs = 20_000;

/**
 * Three members in virtual time. Their messages take up to 300 ms each way, and a shift makes one backup in 6 s, and lasts
 * until the next is due.
 */
function world(seed = 1) {
  const [clock, prng] = [new ManualClock(), new Prng(seed)];
  const sleep = (ms) => new Promise((resolve) => clock.after(ms, () => resolve(undefined)));
  const random = () => prng.int(0, 999) / 1000;
  const state = { leader: 0, failing: new Set(), cutOff: new Set(), running: 0, runningMax: 0 };
  const [made, attempts] = [[] as { by: number; atMs: number }[], [0, 0, 0]];
  const members = [0, 1, 2].map(
    (me) =>
      new BackupSchedule({
        clock,
        random,
        settings: { to: "backups", everyMs, keep: 3 },
        log: () => {},
        keys: noKeys,
        record: new SharedRecord({ source: () => undefined, catchUp: async () => true }),
        member: () => ({ clusterId, isLeader: state.leader === me }),
        async askPeers() {
          await sleep(300 * random());
          const reached = members.filter(
            (_, at) => at !== me && !state.cutOff.has(at) && !state.cutOff.has(me),
          );
          const answers = reached.map(({ status }) => ({ status, isVoter: true }));
          await sleep(300 * random());
          return answers;
        },
        catchUp: async () => !state.cutOff.has(me),
        async runShift(shift, begun) {
          const saver = { role: "starting" };
          begun(saver);
          attempts[me]!++;
          if (state.failing.has(me)) throw new NoChain("the disk is full");
          const timeMs = clock.wallMs();
          made.push({ by: me, atMs: timeMs });
          state.runningMax = Math.max(state.runningMax, ++state.running);
          await sleep(6_000);
          shift.found(formatBackupName({ clusterId, timeMs, revision: 1 }));
          saver.role = "saving";
          await shift.otherBackupMembers();
          await sleep(everyMs - 6_000);
          state.running--;
        },
      }),
  );
  const run = async (ms) => {
    for (let passed = 0; passed < ms; passed += 50) {
      clock.run(50);
      for (let turn = 0; turn < 8; turn++) await undefined;
    }
  };
  return { state, made, attempts, members, run, prng, clock };
}

test.each(process.env["SEED"] ? [Number(process.env["SEED"])] : [1, 2, 3, 4, 5])(
  "one member at a time is the saver, while the leader changes all the time (seed %d)",
  async (seed) => {
    const { state, made, run, prng } = world(seed);
    for (let second = 0; second < 600; second++) {
      state.leader = prng.pick([0, 1, 2]);
      await run(1_000);
    }
    expect(state.runningMax).toBe(1);
    expect(made.length).toBeGreaterThan(22);
  },
);

test("followers make the backups, but not one that is cut off, and all members know the age", async () => {
  const { state, made, members, run } = world();
  state.cutOff.add(1);
  await run(200_000);
  expect(new Set(made.map(({ by }) => by))).toEqual(new Set([2]));
  expect(members.map(({ status }) => status.ageMs < 2 * everyMs)).toEqual([true, false, true]);
});

test("the leader steps in for followers that fail", async () => {
  const { state, made, run } = world();
  state.failing = new Set([1, 2]);
  await run(100_000);
  expect(made.length).toBeGreaterThan(2);
});

test("failed attempts pause, and are reported until a backup is good", async () => {
  const { state, attempts, members, run, clock } = world();
  state.failing = new Set([0, 1, 2]);
  await run(100_000);
  for (const count of attempts) expect(count).toBeWithin(4, 10);
  expect(members[1]!.status).toMatchObject({
    ageMs: 100_000,
    failures: attempts[1],
    problem: "the disk is full",
  });
  state.failing.clear();
  await run(30_000);
  expect(members.map(({ status }) => status.problem)).toEqual([undefined, undefined, undefined]);
  for (const member of members) member.stop();
  await run(everyMs);
  expect(clock.pendingCount).toBe(0);
});
