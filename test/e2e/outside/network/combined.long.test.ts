// Goal: faults that need a second fault, or a certain request, to do harm. MATCH=text chooses rows by their titles.
import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { binary } from "../../../support/processes/binary.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import type { Machine } from "../../stock/machines.ts";
import { background, outputOf, run } from "../programs.ts";
import { begin, limit, makeLan, shell } from "./faults.ts";
import { every, givesWay, lanes, type Member, startCluster, within } from "./members.ts";

afterAll(cleanUp);

const addressOf = ({ machine }: Member) => `${machine.address}:5001`;
const program = (client: Machine, name: string, server: Member) => [
  ...[...client.launcher, process.execPath, join(import.meta.dir, "../../programs/network-client.ts")],
  ...[name, addressOf(server)],
];

async function putOverHttp({ machine }: Member, key: string, stdin = "v"): Promise<boolean> {
  const curl = ["curl", "-sf", "--noproxy", "*", "-m8", "-XPUT", "--data-binary", "@-"];
  const url = `http://${machine.address}:8001/v1/kv/${key}`;
  return (await run([...machine.launcher, ...curl, url], { stdin })).status === 0;
}

/** Starts small puts over HTTP, which queue up behind a large one in the port's session. */
function keepPutting({ machine }: Member) {
  const curl = ["curl", "-s", "--noproxy", "*", "-m8", "-Z", "--parallel-immediate", "-XPUT", "-dv"];
  const loop = `for _ in $(seq 200); do "$@" http://${machine.address}:8001/v1/kv/small & sleep 0.5; done`;
  return background([...machine.launcher, "sh", "-c", loop, "sh", ...curl]);
}

interface Row {
  prepare?(machine: Machine): Promise<unknown>;
  act(members: readonly Member[], client: Machine): Promise<void>;
}

const rows: Record<string, Row> = {
  "a leader stays if its only running follower loses its large packets": {
    async act([leader, follower, third]) {
      await third.stop();
      await begin({ fault: "hole", direction: "out" }, follower.machine, [leader.machine]);
      expect(await follower.put("large", "v".repeat(3000))).toBe(false);
      expect(await within(30_000, async () => !(await follower.isReady()))).toBe(true);
      await Bun.sleep(7000);
      expect(leader.log).not.toMatch(givesWay);
      expect(await within(15_000, () => leader.put("large", "v".repeat(3000)))).toBe(true);
    },
  },
  "a leader that its only running follower cannot dial still serves reads": {
    async act([leader, follower, third]) {
      await third.stop();
      for (const fault of ["refused", "dropped flows"] as const)
        await begin({ fault, direction: "out" }, follower.machine, [leader.machine]);
      expect(await within(30_000, async () => (await leader.put("k")) && !(await follower.isReady()))).toBe(
        true,
      );
      expect(await within(30_000, () => leader.keys("k"))).toBe(true);
    },
  },
  "a follower on a slow link forwards a large put once": {
    async act([leader, follower, third]) {
      await third.stop();
      await limit(follower.machine, "3mbit");
      await using _puts = keepPutting(follower);
      await putOverHttp(follower, "large", "v".repeat(1_000_000));
      await Bun.sleep(10_000);
      const statistics = await shell(follower.machine.launcher, "tc -s qdisc show dev eth0");
      expect(Number(/Sent (\d+)/.exec(statistics)[1])).toBeLessThan(2_500_000);
      expect(await every([leader, follower], (each) => within(15_000, () => putOverHttp(each, "k")))).toBe(
        true,
      );
    },
  },
  "small puts resume after dropped flows on a path that loses large packets": {
    async act(members) {
      const machines = members.map(({ machine }) => machine);
      for (const fault of ["hole", "dropped flows"] as const)
        for (const machine of machines)
          await begin(
            { fault, direction: "out" },
            machine,
            machines.filter((each) => each !== machine),
          );
      expect(await every(members, (each) => within(30_000, () => each.put("small")))).toBe(true);
    },
  },
  "a follower that loses jumbo frames is not ready until they pass": {
    async prepare(machine) {
      await shell(machine.launcher, "ip link set eth0 mtu 9001");
      await shell(machine.lanLauncher, `ip link set v${machine.name.slice(2)} mtu 9001`);
    },
    async act([leader, follower]) {
      const heal = await begin({ fault: "jumbo hole", direction: "both" }, follower.machine, [
        leader.machine,
      ]);
      expect(await follower.put("large", "v".repeat(30_000))).toBe(false);
      expect(await within(30_000, async () => !(await follower.isReady()))).toBe(true);
      expect(await within(12_000, () => follower.isReady())).toBe(false);
      expect(await within(15_000, () => follower.put("small"))).toBe(true);
      await heal();
      expect(await within(30_000, () => follower.isReady())).toBe(true);
    },
  },
  "the puts of a job that was killed do not follow its successor's deletion": {
    async act([leader], client) {
      await limit(leader.machine, "30mbit");
      expect(await outputOf(program(client, "successor", leader))).toBe("0\n");
    },
  },
  "a stale read leaves a server whose link to the client is slow": {
    async act(members, client) {
      const [slow] = members;
      await slow.command(["put", "large", "-"], { stdin: "v".repeat(500_000) });
      await every(members, (each) => within(15_000, async () => (await each.keys("large", true))?.length));
      await begin({ fault: "throttle", direction: "out" }, slow.machine, [client]);
      const get = [binary, "-e", members.map(addressOf).join(), "get", "--stale", "large"];
      expect((await outputOf([...client.launcher, ...get])).trim().length).toBe(500_000);
    },
  },
  "a status does not blame the MTU for a dropped flow": {
    async act(members, client) {
      await using asker = background(program(client, "status", members[0]), { stdin: "pipe" });
      await within(60_000, () => asker.log().includes("connected"));
      await begin(
        { fault: "dropped flows", direction: "both" },
        client,
        members.map(({ machine }) => machine),
      );
      await asker.child.stdin.end();
      await asker.child.exited;
      expect(asker.log()).not.toContain("MTU");
      expect(asker.log()).toContain("answers");
    },
  },
};

const inLane = lanes(2);

for (const [title, { prepare, act }] of Object.entries(rows))
  if (title.includes(process.env["MATCH"] ?? ""))
    test.concurrent(
      title,
      () =>
        inLane(async () => {
          const [client, ...servers] = await makeLan(4);
          for (const machine of servers) await prepare?.(machine);
          await using cluster = await startCluster("kvraft", servers);
          await act(cluster.members, client);
        }),
      600_000,
    );
