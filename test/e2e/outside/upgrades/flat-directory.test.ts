// Goal: the flat directory that 0.7.0 has under `kvraft etcd` is moved into DATA/member, or stays as it is for a reason.
import { afterAll, expect, test } from "bun:test";
import { readdirSync, renameSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { $ } from "bun";
import { atEnd, cleanUp } from "../../../support/processes/processes.ts";
import { canMount } from "../../../support/processes/tmpfs.ts";
import { planMembers } from "../../etcd/as-etcd.ts";
import { directoryOf, refusalOf, whileServing } from "../../recovery/members.ts";

afterAll(cleanUp);

const put = (client) => client.put("kept", "yes");
const get = (client) => client.get("kept");
const remove = (path) => rmSync(path, { recursive: true });
const alone = { "initial-cluster": undefined };

/** Returns a stopped member whose directory has the layout of 0.7.0: the data lies beside the file `member`. */
async function flatMember(names = ["a"], flags = {}) {
  const [member] = planMembers(names);
  await whileServing([member], put, flags);
  const data = directoryOf(member);
  for (const name of readdirSync(`${data}/member/snap/db`))
    renameSync(`${data}/member/snap/db/${name}`, `${data}/${name}`);
  remove(`${data}/member`);
  writeFileSync(`${data}/member`, "This file holds no data.");
  return { member, data };
}

test("a start moves the data into member", async () => {
  const { member, data } = await flatMember();
  expect(await whileServing([member], get)).toBe("yes");
  expect(readdirSync(data)).toEqual(["member"]);
});

test("a copy of member that was made under 0.7.0 is refused as an empty backup", async () => {
  const { member, data } = await flatMember();
  for (const name of readdirSync(data)) if (name !== "member") remove(`${data}/${name}`);
  expect(await refusalOf(member)).toContain("empty backup");
});

test("a directory of 0.7.0 without its note is refused only if the list has strangers", async () => {
  const { member } = await flatMember(["a", "b", "c"], alone);
  remove(`${directoryOf(member)}/member`);
  expect(await refusalOf(member)).toContain("To begin without data, move the whole directory aside");
  expect(await whileServing([member], get, alone)).toBe("yes");
  expect(readdirSync(directoryOf(member))).toEqual(["member"]);
});

async function expectFlat(member, why) {
  const look = async (client, [server]) => [await get(client), server.log()];
  expect(await whileServing([member], look)).toEqual(["yes", expect.stringContaining(why)]);
  expect(statSync(`${directoryOf(member)}/member`).isFile()).toBe(true);
}

test("a link keeps the directory flat", async () => {
  const { member, data } = await flatMember();
  renameSync(`${data}/log`, `${data}/../log`);
  symlinkSync("../log", `${data}/log`);
  await expectFlat(member, 'log" is a mount or a link');
});

test.if(canMount)("a bind mount keeps the directory flat", async () => {
  const { member, data } = await flatMember();
  await $`mount --bind ${data}/store ${data}/store`;
  atEnd(() => Bun.spawnSync(["umount", "-l", `${data}/store`]));
  await expectFlat(member, 'store" is a mount or a link');
});
