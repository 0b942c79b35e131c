// Goal: no leader gives way because of its network while that network works, however slow it or the disks are. The previous
// release is the control. A busy machine causes elections in both, so their numbers are printed, and not compared.
import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary } from "../../../support/processes/binary.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import { background } from "../programs.ts";
import { previousRelease, programOf } from "../release-programs.ts";
import { begin, makeLan, shell } from "./faults.ts";
import { givesWay, type Member, startCluster, within } from "./members.ts";

afterAll(cleanUp);

const seconds = 20;
const load = async (member: Member, ...flags: string[]) => {
  const { status } = await member.command([
    "bench",
    "--seconds",
    `${seconds}`,
    "--key-count",
    "100",
    ...flags,
  ]);
  return status === 0 ? "no request fails" : "requests fail";
};
const lightLoad = (member: Member) => load(member, "--rate", "100");
const limit = ({ machine }: Member, rate: string) =>
  shell(machine.launcher, `tc qdisc add dev eth0 root tbf rate ${rate} burst 16k latency 100ms`);
const touch = ({ machine }: Member, name: string) => writeFileSync(join(machine.directory, name), "");

const situations = {
  "full load on busy cores": {
    async act([leader]) {
      await using busy = new AsyncDisposableStack();
      for (let core = 0; core < navigator.hardwareConcurrency; core++)
        busy.use(background(["bash", "-c", `while ((SECONDS < ${2 * seconds})); do :; done`]));
      return await load(leader, "--clients", "1000");
    },
  },
  "values of 8 MiB on a link of 10 Mbit/s": {
    async act([leader]) {
      await limit(leader, "10mbit");
      const stdin = "v".repeat(8 * 1024 * 1024);
      const puts = [];
      for (const key of ["a", "b"])
        puts.push(await leader.command(["put", key, "-", "--timeout", "60s"], { stdin }));
      return `${puts.filter(({ status }) => status === 0).length} of 2 puts succeed`;
    },
  },
  "small entries on a link of 200 kbit/s": {
    async act([leader]) {
      await limit(leader, "200kbit");
      return load(leader);
    },
  },
  "a loss of 10 % between all members": {
    async act(members) {
      const machines = members.map(({ machine }) => machine);
      for (const machine of machines)
        await begin(
          { fault: "heavy loss", direction: "out" },
          machine,
          machines.filter((other) => other !== machine),
        );
      return lightLoad(members[0]);
    },
  },
  "a leader that can only accept connections": {
    async act([leader, ...followers]) {
      await begin(
        { fault: "refused", direction: "out" },
        leader.machine,
        followers.map(({ machine }) => machine),
      );
      await shell(leader.machine.launcher, `ss -K not dst ${leader.machine.address} and dport = 5001 2>&1`);
      return lightLoad(leader);
    },
  },
  "two members": { count: 2, act: ([leader]) => load(leader) },
  "slow disks at the followers": {
    envOf: ({ directory }) => ({ KVRAFT_TEST_SLOW: join(directory, "slow") }),
    async act([leader, ...followers]) {
      for (const follower of followers) touch(follower, "slow");
      return lightLoad(leader);
    },
  },
  "hanging disks at the followers": {
    envOf: ({ directory }) => ({ KVRAFT_TEST_HANGS: directory }),
    async act([leader, ...followers]) {
      for (const follower of followers) touch(follower, "log");
      return lightLoad(leader);
    },
  },
  "full disks at the followers": {
    prepare: (machine) =>
      shell(machine.launcher, "mkdir data; mount -t tmpfs -o size=128m,mode=700 none data"),
    async act([leader, ...followers]) {
      for (const { machine } of followers)
        await shell(machine.launcher, "cat /dev/zero > data/filler || true");
      return load(leader, "--rate", "50", "--value-size", "64KiB");
    },
  },
};

async function electionsIn({ count = 3, envOf, prepare, act }, program: string) {
  const machines = await makeLan(count);
  for (const machine of machines) await prepare?.(machine);
  await using cluster = await startCluster("kvraft", machines, (machine) => ({
    program,
    env: envOf?.(machine),
  }));
  const { members } = cluster;
  const termOf = async () => {
    let status: Awaited<ReturnType<Member["status"]>>;
    await within(30_000, async () => (status = await members[0].status()));
    return status.term;
  };
  const before = await termOf();
  const note = await act(members);
  const text = `${(await termOf()) - before} elections${note ? `, and ${note}` : ""}`;
  return { text, log: members.map(({ log }) => log).join("") };
}

for (const [title, situation] of Object.entries(situations))
  test(title, async () => {
    const programs = [binary, await programOf(previousRelease)];
    const [own, control] = await Promise.all(programs.map((program) => electionsIn(situation, program)));
    console.log(`${title}: ${own.text}; ${previousRelease} has ${control.text}`);
    expect(own.log).not.toMatch(givesWay);
  });
