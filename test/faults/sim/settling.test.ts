import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { leaseLevel, testLevel } from "../../../src/kv/feature-level.ts";
import { statusNumber } from "../../../src/kv/result-status.ts";
import { calmWorld } from "./calm-world.ts";
import { EventLoop } from "./event-loop.ts";
import { LevelProber } from "./level-prober.ts";
import { runPlan } from "./run-plan.ts";
import { Timeline } from "./timeline.ts";

// Goal: after the faults, the simulator brings about the conditions under which its checks of liveness must hold.

test("etcd's watches catch up although a lost member has held the level below that of etcd's API", async () => {
  const world = calmWorld(1, [{ atMs: 3000, kind: "wipe", target: 0, forMs: 60_000 }]);
  const machines = world.machines.map((machine, at) => ({
    ...machine,
    level: at === 0 ? leaseLevel : testLevel,
  }));
  const { reason } = await runPlan({
    ...world,
    machines,
    etcdClients: 1,
    isFormationDisturbed: false,
    faultsMs: 3001,
  });
  expect(reason).toBeUndefined();
});

test.each([
  ["the server", { ok: true, body: Uint8Array.of(statusNumber("CommitTimeout")) }],
  ["the client", { ok: false, reason: "deadline", wasSent: true }],
])("the prober lets slow disks become idle after a command that %s has given up", (_, result) => {
  const [timeline, slownessMs] = [new Timeline(), 3000];
  const startsMs: number[] = [];
  const endOf = (process) => ({
    call(_method, _write, timeoutMs) {
      startsMs.push(timeline.nowMs);
      return new Promise((resolve) => process.after(timeoutMs, () => resolve(result)));
    },
  });
  new LevelProber(timeline, (process) => [endOf(process)], new Prng(1), slownessMs);
  new EventLoop(timeline, () => "").until("a second command", 60_000, () => startsMs.length === 2);
  expect(startsMs[1] - startsMs[0]).toBeGreaterThan(4 * slownessMs);
});
