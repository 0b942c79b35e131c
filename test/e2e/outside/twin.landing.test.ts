import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { repetitions } from "../../support/repetitions.ts";
import { goProgram, run, startEtcd } from "./programs.ts";
import { RealEtcd } from "./standby/real-etcd.ts";

// Goal: kvraft answers as a real etcd 3.7 does. go/twin sends both the same random requests. SEED repeats a run,
// and SLOW=1 draws a new one.

afterAll(cleanUp);

async function startKvraft() {
  // An election would end a request with an unknown outcome, so a busy machine must not cause one.
  const timings = { heartbeat: "200ms", electionMin: "3s", electionMax: "4s" };
  const cluster = await Cluster.start({ etcd: {}, timings, history: { automatic: false } });
  await cluster.awaitEqual();
  return Object.assign(cluster, { members: cluster.ports.map((_, index) => cluster.etcdAddress(index)) });
}

async function twin(...flags) {
  const seed = process.env["SEED"] ?? repetitions(2, Math.floor(Math.random() * 1e9));
  await using etcd = await startEtcd();
  const program = await goProgram("twin");
  await using kvraft = await startKvraft();
  return await run([
    program,
    `-etcd=${etcd.address}`,
    `-kvraft=${kvraft.members}`,
    `-seed=${seed}`,
    ...flags,
  ]);
}

test("random requests get the same responses, errors and events from etcd and from kvraft", async () => {
  const { stdout, stderr, status } = await twin(`-requests=${repetitions(10_000, 100_000)}`);
  console.log(stdout + stderr);
  expect(status).toBe(0);
  expect(stdout).toContain("Watch/events");
}, 3_600_000);

test("responses have etcd's shape on the wire, at a leader and at a follower", async () => {
  const program = await goProgram("twin");
  await using etcd = await RealEtcd.start({
    size: 3,
    flags: ["--election-timeout=3000", "--unsafe-no-fsync"],
  });
  await using kvraft = await startKvraft();
  const command = [program, "-shapes", `-etcd=${etcd.addresses}`, `-kvraft=${kvraft.members}`];
  const { stdout, stderr, status } = await run(command);
  expect([stdout.replace(/^both: .*\n/gm, "") + stderr, status]).toEqual(["", 0]);
  for (const role of ["leader", "follower"])
    for (const fact of [
      "gRPC watch: revisions in a response: one",
      "gRPC watch: messages in a frame: one",
      "gRPC replay: revisions in a response: several",
      "gateway watch: revisions by which the header is ahead: none",
      "gateway watch: messages in a chunk: one",
    ])
      expect(stdout).toContain(`both: ${role}, ${fact}`);
});

test("the twin finds a planted fault", async () => {
  const { stdout, status } = await twin("-plant=limit", "-users=false");
  expect([status, stdout]).toEqual([1, expect.stringMatching(/KV\/Range.*limit:.*\nA difference/)]);
});
