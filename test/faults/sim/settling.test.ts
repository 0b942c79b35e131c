import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { statusNumber } from "../../../src/wire/result-status.ts";
import { EventLoop } from "./event-loop.ts";
import { LevelProber } from "./level-prober.ts";
import { Timeline } from "./timeline.ts";

// Goal: after the faults, the simulator brings about the conditions under which its checks of liveness must hold.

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
