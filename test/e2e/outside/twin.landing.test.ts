import { afterAll, expect, test } from "bun:test";
import { repetitions } from "../../faults/repetitions.ts";
import { Cluster } from "../cluster.ts";
import { cleanUp } from "../processes.ts";
import { goProgram, run, startEtcd } from "./programs.ts";

// Goal: kvraft answers as a real etcd 3.7 does. go/twin sends both the same random requests. SEED repeats a run,
// and SLOW=1 draws a new one.

afterAll(cleanUp);

async function twin(...flags) {
  const seed = process.env["SEED"] ?? repetitions(2, Math.floor(Math.random() * 1e9));
  await using etcd = await startEtcd();
  const program = await goProgram("twin");
  // An election would end a request with an unknown outcome, so a busy machine must not cause one.
  const timings = { heartbeat: "200ms", electionMin: "3s", electionMax: "4s" };
  await using cluster = await Cluster.start({ etcd: {}, timings, history: { automatic: false } });
  await cluster.awaitEqual();
  const members = cluster.ports.map((_, index) => cluster.etcdAddress(index));
  return await run([program, `-etcd=${etcd.address}`, `-kvraft=${members}`, `-seed=${seed}`, ...flags]);
}

test("random requests get the same responses, errors and events from etcd and from kvraft", async () => {
  const { stdout, stderr, status } = await twin(`-requests=${repetitions(10_000, 100_000)}`);
  console.log(stdout + stderr);
  expect(status).toBe(0);
  expect(stdout).toContain("Watch/events");
}, 3_600_000);

test("the twin finds a planted fault", async () => {
  const { stdout, status } = await twin("-plant=limit", "-users=false");
  expect([status, stdout]).toEqual([1, expect.stringMatching(/KV\/Range.*limit:.*\nA difference/)]);
});
