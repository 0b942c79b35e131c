import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../support/processes/processes.ts";
import { runChaos } from "./chaos-run.ts";

// A short run of `make chaos`. It shows that the faults work, and finds obvious bugs.

afterAll(cleanUp);

const seed = Number(process.env["SEED"] ?? 20_260_723);

test("20 s of faults: what the clients saw is linearizable, and nothing was lost or done twice", async () => {
  const lines: string[] = [];
  const report = await runChaos({
    seed,
    durationMs: 20_000,
    isEnough: ({ recorder, faults, events }) =>
      recorder.counts.ok > 500 &&
      faults.beats >= 7 &&
      events.snapshotsBegun >= 1 &&
      events.replacementsBegun >= 1 &&
      events.programOperations > 20 &&
      events.pastReads > 2 &&
      events.watchedEvents > 20 &&
      events.etcdRevisions > 100 &&
      events.framesLost > 0,
    nodes: 3,
    print: (line) => lines.push(line),
  });
  process.stdout.write(`SEED=${seed}: ${report.summary}\n`);
  expect(report.problems, `SEED=${seed}, kept in ${report.directory}\n${lines.join("\n")}`).toEqual([]);
  expect(report.recorder.counts.ok).toBeGreaterThan(500);
  expect(report.faults.beats).toBeGreaterThanOrEqual(7);
  expect(report.events.snapshotsBegun).toBeGreaterThanOrEqual(1);
  // On a busy machine, a replacement may take longer than this run, so it need not end.
  expect(report.events.replacementsBegun).toBeGreaterThanOrEqual(1);
  expect(report.events.programOperations).toBeGreaterThan(20);
  expect(report.events.pastReads).toBeGreaterThan(2);
  expect(report.events.watchedEvents).toBeGreaterThan(20);
  expect(report.events.etcdRevisions).toBeGreaterThan(100);
  // If servers bypassed the proxies, partitions would have no effect.
  expect(report.events.framesLost).toBeGreaterThan(0);
}, 600_000);
