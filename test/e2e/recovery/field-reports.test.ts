// Goal: what people have reported about forces, defragmentation, HashKV and hard links elsewhere does not happen here.
// CONTROL names an etcd to run the same tests.
import { afterAll, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { rmSync, statfsSync, writeFileSync } from "node:fs";
import { cleanUp } from "../../support/processes/processes.ts";
import { canMount, mountTmpfs } from "../../support/processes/tmpfs.ts";
import { until } from "../../support/wait.ts";
import { planMembers } from "../etcd/as-etcd.ts";
import { directoryOf, serve } from "./members.ts";

afterAll(cleanUp);

const plan = (...names) =>
  planMembers(names, { ...(process.env["CONTROL"] && { program: process.env["CONTROL"] }) });
const forced = { "force-new-cluster": true };
const call = async ({ url }, path, body = {}) =>
  (await fetch(`${url}/v3/${path}`, { method: "POST", body: JSON.stringify(body), keepalive: false })).json();
const everything = { key: "AA==", range_end: "AA==" };
const keyOf = (at) => btoa(`key-${String(at).padStart(4, "0")}`);
const read = async (member) => {
  const { kvs, header } = await call(member, "kv/range", everything);
  return {
    revision: header.revision,
    kvs: kvs.map(({ value, ...rest }) => ({ ...rest, value: Bun.hash(value) })),
  };
};

/** Puts values of 10 kB, twenty in a revision. Returns the last revision. */
async function fill(member, from, to) {
  for (let first = from; ; first += 20) {
    const success = Array.from({ length: 20 }, (_, at) => ({
      request_put: { key: keyOf(first + at), value: randomBytes(10_000).toString("base64") },
    }));
    const { header } = await call(member, "kv/txn", { success });
    if (first + 20 >= to) return Number(header.revision);
  }
}

async function deleteAndCompact(member, from, to) {
  const { header } = await call(member, "kv/deleterange", { key: keyOf(from), range_end: keyOf(to) });
  await call(member, "kv/compaction", { revision: header.revision, physical: true });
  return header.revision;
}

test("members that join a forced cluster have its keys, its revision and its hash", async () => {
  const [a, b, c] = plan("a", "b", "c");
  {
    await using _ = await serve([a, b, c]);
    await fill(c, 0, 100);
    await fill(c, 0, 40);
    await call(c, "maintenance/defragment");
    await call(c, "kv/deleterange", { key: keyOf(30), range_end: keyOf(50) });
  }
  await using _forced = await serve([c], forced);
  await fill(c, 20, 40);
  rmSync(`${directoryOf(a)}/member`, { recursive: true });
  await until(
    "a is added",
    async () => (await call(c, "cluster/member/add", { peerURLs: [a.peerUrl] })).member,
  );
  const cluster = [a, c].map(({ name, peerUrl }) => `${name}=${peerUrl}`);
  await using _joined = await serve([a], { "initial-cluster-state": "existing", "initial-cluster": cluster });
  await fill(a, 90, 110);
  const state = await read(c);
  expect(state.kvs).toHaveLength(100);
  expect(await read(a)).toEqual(state);
  expect((await call(a, "maintenance/hashkv")).hash).toBe((await call(c, "maintenance/hashkv")).hash);
});

test.each([
  ["EOPNOTSUPP", 95],
  ["EPERM", 1],
  ["EINVAL", 22],
])("a force works where hard links fail with %s", async (_, number) => {
  const [a, b] = plan("a", "b");
  let before;
  {
    await using _ = await serve([a, b]);
    await fill(a, 0, 20);
    await call(a, "maintenance/defragment");
    before = await read(a);
  }
  await using servers = await serve([a], forced, { KVRAFT_TEST_NO_LINKS: `${number}` });
  expect(await read(a)).toEqual(before);
  if (!process.env["CONTROL"]) expect(servers[0].log()).toContain("the keys are copied");
});

test("HashKV answers at the compacted revision, and a defragmentation does not change it", async () => {
  const [member] = plan("a");
  await using _ = await serve([member]);
  await fill(member, 0, 40);
  const revision = await deleteAndCompact(member, 10, 20);
  await fill(member, 0, 20);
  const hash = () => call(member, "maintenance/hashkv", { revision });
  const before = await hash();
  expect(before.hash).toBeGreaterThan(0);
  await call(member, "maintenance/defragment");
  expect((await hash()).hash).toBe(before.hash);
  expect((await call(member, "maintenance/hashkv", { revision: revision - 1 })).message).toContain(
    "compacted",
  );
});

test("kills during defragmentations bring no deleted key back, and repeat no revision", async () => {
  const [member] = plan("a");
  let wanted;
  for (const [round, afterMs] of [0, 50, 150, 250, 400].entries()) {
    await using _ = await serve([member]);
    if (round === 0) await fill(member, 0, 1200);
    else expect(await read(member)).toEqual(wanted);
    await deleteAndCompact(member, 200 * round, 200 * round + 20);
    wanted = await read(member);
    call(member, "maintenance/defragment").catch(() => {});
    // This only chooses the moment of the kill.
    await Bun.sleep(afterMs);
  }
  await using _ = await serve([member]);
  await call(member, "maintenance/defragment");
  expect(await read(member)).toEqual(wanted);
  expect(wanted.kvs).toHaveLength(1100);
});

test.if(canMount)("a defragmentation on a nearly full disk is refused, and the server goes on", async () => {
  const [[member], disk] = [plan("a"), mountTmpfs("400m")];
  await using servers = await serve([member], { "data-dir": `${disk}/data` });
  await fill(member, 0, 1200);
  await call(member, "maintenance/defragment");
  await deleteAndCompact(member, 0, 20);
  const wanted = await read(member);
  const { bavail, bsize } = statfsSync(disk);
  writeFileSync(`${disk}/ballast`, Buffer.alloc(bavail * bsize - 2 * 1024 * 1024));
  const answer = await call(member, "maintenance/defragment").catch(() => servers[0].log());
  expect(answer.message, answer).toMatch(/space/);
  expect(await read(member)).toEqual(wanted);
  rmSync(`${disk}/ballast`);
  expect((await call(member, "maintenance/defragment")).message).toBeUndefined();
});
