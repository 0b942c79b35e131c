// Goal: what people and tools do to DATA/member has etcd's effect, or fails loudly.
import { afterAll, expect, test } from "bun:test";
import {
  cpSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { $ } from "bun";
import { supportedLevel } from "../../../src/kv/feature-level.ts";
import { kvraft } from "../binary.ts";
import { planMembers } from "../etcd/as-etcd.ts";
import { atEnd, cleanUp, temporaryFolder } from "../processes.ts";
import { canMount } from "../tmpfs.ts";
import { until } from "../wait.ts";
import { clientOf, directoryOf, refusalOf, serve, underOldRelease, whileServing } from "./members.ts";

afterAll(cleanUp);

const put = (client) => client.put("kept", "yes");
const get = (client) => client.get("kept");
const remove = (path) => rmSync(path, { recursive: true });
const alone = { "initial-cluster": undefined };

async function stoppedMember(under = (member) => member) {
  const [member] = planMembers(["a"]);
  await whileServing([under(member)], put);
  return { member, data: directoryOf(member) };
}

test("an archive of member has the data, and each command finds it from the directory", async () => {
  const { member, data } = await stoppedMember();
  expect(readdirSync(data)).toEqual(["member"]);
  expect(statSync(`${data}/member/wal`).isDirectory()).toBe(true);
  // Some archivers keep no empty folders.
  await $`find member -type f | tar cf ../backup.tar -T -`.cwd(data);
  remove(`${data}/member`);
  await $`tar xf ../backup.tar`.cwd(data);
  for (const path of [data, `${data}/member`, `${data}/member/snap/db`]) {
    expect((await kvraft(["doctor", path])).stdout).toContain("is whole");
    const save = ["snapshot", "save", `${temporaryFolder()}/b`, "--data-dir", path, "--uncommitted"];
    expect((await kvraft(save)).stdout).toContain("saved 1 key");
  }
  expect((await kvraft(["auth", "reset", data])).code).toBe(0);
  expect(readdirSync(`${data}/member/snap/db`)).toContain("auth-reset");
  expect(await refusalOf(underOldRelease(member))).toContain("Cannot import");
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
    [(at) => remove(`${at}/wal`), /wal" is missing.*create the missing folder/],
    [(at) => remove(`${at}/snap`), /db", is missing.*remove all of/],
    [(at) => remove(`${at}/snap/db`), /db", is missing/],
    [
      (at) => writeFileSync(`${at}/snap/db/snapshot.db`, snapshot),
      /restored nothing.*etcdutl snapshot restore/,
    ],
    [(at) => writeFileSync(`${at}/${wal}`, ""), /\.wal" is a file of etcd/],
    [(at) => cpSync(`${at}/snap/db`, `${at}/..`, { recursive: true }), /beside the folder "member"/],
  ]) {
    const copy = temporaryFolder();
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

test("a copy of member that was made under 0.7.0 is refused as an empty backup", async () => {
  const { member, data } = await stoppedMember(underOldRelease);
  for (const name of readdirSync(data)) if (name !== "member") remove(`${data}/${name}`);
  expect(await refusalOf(member)).toContain("empty backup");
});

test("a directory of 0.7.0 without its note is refused only if the list has strangers", async () => {
  const [member] = planMembers(["a", "b", "c"]);
  await whileServing([underOldRelease(member)], put, alone);
  remove(`${directoryOf(member)}/member`);
  expect(await refusalOf(member)).toContain("To wipe this member, empty the whole directory");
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
