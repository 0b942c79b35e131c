// Goal: machines that are restored one after another end in one cluster with the data. Method: the real etcdutl.
import { afterAll, beforeAll, expect, spyOn, test } from "bun:test";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { realEnv } from "../../../src/env/real-env.ts";
import { prepareDirectory } from "../../../src/server/start/data-directory.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { planMembers } from "../etcd/as-etcd.ts";
import { etcdctl, etcdRelease, etcdutlRestore, newPath } from "./etcd-snapshots.ts";
import { startEtcd } from "./programs.ts";

let snapshot;

beforeAll(async () => {
  await using source = await startEtcd((await etcdRelease()).etcd);
  snapshot = newPath();
  for (const words of ["put a saved", `snapshot save ${snapshot}`]) await etcdctl(source.url, words);
}, 1_800_000);
afterAll(cleanUp);

const restore = (members, { name, peerUrl }, token) =>
  etcdutlRestore(snapshot, newPath("data"), [
    `--name=${name}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--initial-cluster=${members.map((each) => `${each.name}=${each.peerUrl}`)}`,
    `--initial-cluster-token=${token}`,
  ]);

test("members that are restored in turn wait for the last, also if only etcdutl gets the new token", async () => {
  const members = planMembers(["a", "b", "c"]);
  await using all = new AsyncDisposableStack();
  const servers = members.map((member) => all.use(member.start()));
  await Promise.all(servers.map(({ ready }) => ready()));
  for (const [token, flag] of [
    ["second", undefined],
    ["third", "third"],
  ]) {
    await etcdctl(members[0].url, "put a later");
    for (const [at, member] of members.entries()) {
      await servers[at].kill();
      const dataDir = await restore(members, member, token);
      servers[at] = all.use(member.start({ "data-dir": dataDir, "initial-cluster-token": flag }));
      if (at < 2) await servers[at].logs("restore that server too");
    }
    await Promise.all(servers.map(({ ready }) => ready()));
    for (const { url } of members) expect(await etcdctl(url, "get a")).toContain("saved");
    for (const { log } of servers) expect(log()).not.toContain("empty");
  }
}, 180_000);

test("empty members hear of one that is importing, also with auto-TLS, and remember it", async () => {
  const members = planMembers(["a", "b", "c"], { peers: "https" });
  const flags = { "peer-auto-tls": true };
  const printing = members[0].start({
    ...flags,
    "data-dir": await restore(members, members[0], "new"),
    "print-config": true,
  });
  await printing.child.exited;
  // The log begins with a warning.
  const settings = printing.log().replace(/^.*\n/, "");
  const env = realEnv();
  const paused = Promise.withResolvers<() => void>();
  using _ = spyOn(env.clock, "soon").mockImplementationOnce(paused.resolve);
  const importing = prepareDirectory(env, parseServerConfig(settings, "c.yml").config, () => {});
  const resume = await paused.promise;
  await using b = members[1].start(flags);
  await b.logs("has data, and is still preparing it");
  resume();
  await importing;
  await using c = members[2].start(flags);
  await c.logs(`a majority is not enough, because b at ${members[1].peerAddress}`);
  expect(b.log()).toContain(`a at ${members[0].peerAddress} had data`);
}, 180_000);
