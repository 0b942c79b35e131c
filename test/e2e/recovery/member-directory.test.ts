// Goal: what people and tools do to DATA/member has etcd's effect, or fails loudly.
import { afterAll, expect, test } from "bun:test";
import { cpSync, mkdirSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { $ } from "bun";
import { kvraft } from "../../support/processes/binary.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { planMembers } from "../etcd/as-etcd.ts";
import { clientOf, directoryOf, refusalOf, serve, whileServing } from "./members.ts";

afterAll(cleanUp);

const put = (client) => client.put("kept", "yes");
const get = (client) => client.get("kept");
const remove = (path) => rmSync(path, { recursive: true });
const alone = { "initial-cluster": undefined };

async function stoppedMember() {
  const [member] = planMembers(["a"]);
  await whileServing([member], put);
  return { member, data: directoryOf(member) };
}

test("an archive of member has the data, and each command finds it from the directory", async () => {
  const { member, data } = await stoppedMember();
  expect(readdirSync(data)).toEqual(["member"]);
  expect(statSync(`${data}/member/wal`).isDirectory()).toBe(true);
  // Some archivers keep no empty directories.
  await $`find member -type f | tar cf ../backup.tar -T -`.cwd(data);
  remove(`${data}/member`);
  await $`tar xf ../backup.tar`.cwd(data);
  for (const path of [data, `${data}/member`, `${data}/member/snap/db`]) {
    expect((await kvraft(["doctor", path])).stdout).toContain("is whole");
    const save = ["snapshot", "save", `${temporaryDirectory()}/b`, "--data-dir", path, "--uncommitted"];
    expect((await kvraft(save)).stdout).toContain("saved 1 key");
  }
  expect((await kvraft(["auth", "reset", data])).code).toBe(0);
  expect(readdirSync(`${data}/member/snap/db`)).toContain("auth-reset");
  expect(await refusalOf(member, { "data-dir": `${data}/member` })).toContain(
    'the one that contains "member"',
  );
  expect(readdirSync(data)).toEqual(["member"]);
  expect(await whileServing([member], get)).toBe("yes");
});

test("three servers whose member was removed become one cluster", async () => {
  const members = planMembers(["a", "b", "c"]);
  await Promise.all(members.map((member) => whileServing([member], put, alone)));
  for (const member of members) remove(`${directoryOf(member)}/member`);
  await whileServing(members, async (client) => {
    await client.put("new", "1");
    for (const member of members) {
      await using own = clientOf([member]);
      expect([await get(own), await own.get("new")]).toEqual([undefined, "1"]);
    }
  });
});

test("with rejoin, a member that is wiped while it runs comes back by itself, and starts again", async () => {
  const [members, rejoin] = [planMembers(["a", "b", "c"]), { KVRAFT_REJOIN: "true" }];
  await whileServing(members, put);
  await using servers = await serve(members, {}, rejoin);
  renameSync(`${directoryOf(members[0])}/member`, `${members[0].cwd}/gone`);
  await servers[0].logs("this server is a learner");
  await servers[0].kill();
  expect(await whileServing([members[0]], get, {}, rejoin)).toBe("yes");
});

test("a member that is half removed or half restored is refused, and its data stays", async () => {
  const { member, data } = await stoppedMember();
  const snapshot = Bun.gunzipSync(
    await Bun.file(`${import.meta.dir}/../etcd/snapshots/etcd-3.7.db.gz`).bytes(),
  );
  const wal = "wal/0000000000000000-0000000000000000.wal";
  for (const [change, words] of [
    [(at) => remove(`${at}/wal`), /wal" is missing.*create the missing directory/],
    [(at) => remove(`${at}/snap`), /db", is missing.*move all of/],
    [(at) => remove(`${at}/snap/db`), /db", is missing/],
    [
      (at) => writeFileSync(`${at}/snap/db/snapshot.db`, snapshot),
      /restored nothing.*etcdutl snapshot restore/,
    ],
    [(at) => writeFileSync(`${at}/${wal}`, ""), /\.wal" is a file of etcd/],
    [(at) => cpSync(`${at}/snap/db`, `${at}/..`, { recursive: true }), /beside the directory "member"/],
  ]) {
    const copy = temporaryDirectory();
    cpSync(data, copy, { recursive: true });
    change(`${copy}/member`);
    const before = readdirSync(copy, { recursive: true }).sort();
    expect(await refusalOf(member, { "data-dir": copy })).toMatch(words);
    expect(readdirSync(copy, { recursive: true }).sort()).toEqual(before);
  }
  remove(`${data}/member/wal`);
  mkdirSync(`${data}/member/wal`);
  expect(await whileServing([member], get)).toBe("yes");
});
