// Goal: the flat directory that 0.7.0 has under `kvraft etcd` is moved into DATA/member, or stays as it is for a reason.
import { afterAll, expect, test } from "bun:test";
import { readdirSync, renameSync, rmSync, statSync, symlinkSync } from "node:fs";
import { $ } from "bun";
import { supportedLevel } from "../../../../src/kv/feature-level.ts";
import { atEnd, cleanUp } from "../../../support/processes/processes.ts";
import { canMount } from "../../../support/processes/tmpfs.ts";
import { until } from "../../../support/wait.ts";
import { planMembers } from "../../etcd/as-etcd.ts";
import { clientOf, directoryOf, refusalOf, serve, whileServing } from "../../recovery/members.ts";
import { underRelease } from "../release-programs.ts";

afterAll(cleanUp);

const underOldRelease = await underRelease("0.7.0");
const put = (client) => client.put("kept", "yes");
const get = (client) => client.get("kept");
const remove = (path) => rmSync(path, { recursive: true });
const alone = { "initial-cluster": undefined };

async function stoppedMember(under = (member) => member) {
  const [member] = planMembers(["a"]);
  await whileServing([under(member)], put);
  return { member, data: directoryOf(member) };
}

test("0.7.0 refuses a directory of today, and leaves it as it is", async () => {
  const { member, data } = await stoppedMember();
  expect(await refusalOf(underOldRelease(member))).toContain("Cannot import");
  expect(readdirSync(data)).toEqual(["member"]);
  expect(await whileServing([member], get)).toBe("yes");
});

test("a copy of member that was made under 0.7.0 is refused as an empty backup", async () => {
  const { member, data } = await stoppedMember(underOldRelease);
  for (const name of readdirSync(data)) if (name !== "member") remove(`${data}/${name}`);
  expect(await refusalOf(member)).toContain("empty backup");
});

test("a directory of 0.7.0 without its note is refused only if the list has strangers", async () => {
  const [member] = planMembers(["a", "b", "c"]);
  await whileServing([underOldRelease(member)], put, alone);
  remove(`${directoryOf(member)}/member`);
  expect(await refusalOf(member)).toContain("To begin without data, move the whole directory aside");
  expect(await whileServing([member], get, alone)).toBe("yes");
  expect(readdirSync(directoryOf(member))).toEqual(["member"]);
});

async function expectFlat(member, why, env = {}) {
  const look = async (client, [server]) => [await get(client), server.log()];
  expect(await whileServing([member], look, {}, env)).toEqual(["yes", expect.stringContaining(why)]);
  expect(statSync(`${directoryOf(member)}/member`).isFile()).toBe(true);
}

test("levelMax keeps the way back to 0.7.0 open, and a link keeps the directory flat", async () => {
  const { member, data } = await stoppedMember(underOldRelease);
  await expectFlat(member, "because levelMax is below 7", { KVRAFT_LEVELMAX: "6" });
  await whileServing([underOldRelease(member)], async (client) => {
    expect(await refusalOf(member)).toContain("locked by another process");
    expect(await get(client)).toBe("yes");
  });
  renameSync(`${data}/log`, `${data}/../log`);
  symlinkSync("../log", `${data}/log`);
  await expectFlat(member, 'log" is a mount or a link');
});

test.if(canMount)("a bind mount keeps the directory flat", async () => {
  const { member, data } = await stoppedMember(underOldRelease);
  await $`mount --bind ${data}/store ${data}/store`;
  atEnd(() => Bun.spawnSync(["umount", "-l", `${data}/store`]));
  await expectFlat(member, 'store" is a mount or a link');
});

test("a rolling upgrade from 0.7.0 under load moves each directory, and loses nothing", async () => {
  const members = planMembers(["a", "b", "c"]);
  await using servers = await serve(members.map(underOldRelease));
  await using client = clientOf(members);
  let [count, isOver] = [0, false];
  const writers = [0, 1, 2, 3].map(async () => {
    for (; !isOver; await Bun.sleep(2)) {
      await client.increment("count");
      count++;
    }
  });
  for (const [at, member] of members.entries()) {
    await servers[at].kill("SIGTERM");
    [servers[at]] = await serve([member]);
    expect(readdirSync(directoryOf(member))).toEqual(["member"]);
    const before = count;
    await until("writes go on", () => count > before + 100, 60_000);
  }
  await until("the level has risen", async () =>
    (await client.status()).every(({ level }) => level === supportedLevel),
  );
  isOver = true;
  await Promise.all(writers);
  for (const { url } of members) {
    const body = JSON.stringify({ key: btoa("count") });
    const { kvs } = await (await fetch(`${url}/v3/kv/range`, { method: "POST", body })).json();
    expect(atob(kvs[0].value)).toBe(`${count}`);
  }
});
