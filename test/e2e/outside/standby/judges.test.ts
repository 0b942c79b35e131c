import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../../support/processes/processes.ts";
import { repetitions } from "../../../support/repetitions.ts";
import { until } from "../../../support/wait.ts";
import { background, goProgram, run } from "../programs.ts";
import { RealEtcd } from "./real-etcd.ts";
import { EtcdStandby, patient, quick } from "./standbys.ts";

// Goal: etcd's own validators, and a twin of etcd, find no fault in a standby. SEED repeats a run of the twin.

afterAll(cleanUp);

for (const traffic of ["etcd", "kubernetes"])
  for (let round = 1; round <= repetitions(1, 3); round++)
    test(`${traffic} traffic on both sides is valid across the promotion, round ${round}`, async () => {
      const program = await goProgram("robustness");
      await using etcd = await RealEtcd.start({ size: 3 });
      await using standby = await EtcdStandby.of(etcd, {
        nodes: 3,
        timings: patient,
        standby: { forward: true },
      });
      const flags = [
        `-endpoints=${standby.etcdUrls}`,
        `-old=${etcd.urls}`,
        `-traffic=${traffic}`,
        `-seed=${round}`,
      ];
      await using judge = background([program, ...flags], { stdin: "pipe" });
      await until("the traffic runs", () => judge.log().includes("running"), 60_000, judge.log);
      await Bun.sleep(2_000);
      const leader = await standby.awaitLeader();
      // No watch tells the outcome of a lost call about a lease, and each one doubles the validator's work.
      if (traffic === "etcd")
        await standby.client().transferLeadership((await standby.status())[(leader + 1) % 3].nodeId);
      else {
        await standby.kill9(leader);
        standby.restart(leader);
        await standby.awaitCaughtUp(leader);
      }
      await Bun.sleep(3_000);
      judge.child.stdin.write("promotion\n");
      await until("the judge knows of it", () => judge.log().includes("noted"), 60_000, judge.log);
      await standby.standby("promote --yes");
      await Bun.sleep(2_000);
      judge.child.stdin.end();
      const status = await judge.child.exited;
      console.log(judge.log().split("\n").slice(-3).join(" "));
      expect([status, judge.log()]).toEqual([0, expect.stringMatching(/valid: \d{3,} operations/)]);
      expect(judge.log()).toMatch(/at etcd: \d{2,} operations, and [1-9]\d* that the fence has refused/);
    }, 900_000);

test("random requests, sent to two etcds, leave their standbys without a difference", async () => {
  const seed = process.env["SEED"] ?? repetitions(2, Math.floor(Math.random() * 1e9));
  await using direct = await RealEtcd.start({ flags: quick });
  await using behind = await RealEtcd.start({ flags: quick });
  await using following = await EtcdStandby.of(direct, { timings: patient });
  await using forwarding = await EtcdStandby.of(behind, { timings: patient, standby: { forward: true } });
  const twin = run([
    await goProgram("twin"),
    `-etcd=${direct.addresses}`,
    `-kvraft=${forwarding.etcdAddress(0)}`,
    `-seed=${seed}`,
    "-users=false",
    `-requests=${repetitions(2_000, 20_000)}`,
  ]);
  // The twin has few keys, so each moment counts.
  let [isOver, comparisons] = [false, 0];
  void twin.finally(() => (isOver = true));
  for (; !isOver; await Bun.sleep(200)) {
    const { code, stdout, stderr } = await following.cli(["standby", "verify"]);
    if (code === 0) comparisons++;
    else expect(stdout + stderr).toContain("compact");
  }
  const { stdout, stderr, status } = await twin;
  console.log(`seed ${seed}: equal at ${comparisons} moments`);
  expect([status, stdout + stderr]).toEqual([0, expect.stringContaining("Watch/events")]);
  for (const standby of [following, forwarding]) await standby.standby("verify");
}, 3_600_000);
