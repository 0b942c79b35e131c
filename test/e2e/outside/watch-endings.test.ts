import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { installPythonPackages } from "../../support/processes/install.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { hangMs, until } from "../../support/wait.ts";
import { GrpcClient, prefix } from "../etcd/clients.ts";
import { Sites, startAll, wipe } from "../standby/sites.ts";
import { background, goProgram } from "./programs.ts";

// Goal: when the server ends a watch, the clients of Go and Python get their events or an error, and none loops.

afterAll(cleanUp);

const etcdctl = await goProgram("etcdctl");
const pythons = {
  etcd3: await installPythonPackages("etcd3==0.12.0", "protobuf==3.20.3"),
  aetcd: await installPythonPackages("aetcd==1.0.0"),
};
const options = { nodes: 1, etcd: {}, settings: { bcryptCost: 4 } };
const prints = ({ log }, pattern) =>
  until(`the output ${pattern}`, () => log().match(pattern) !== null, hangMs, log);
const goWatch = (cluster, flags, more) =>
  background(
    [etcdctl, `--endpoints=${cluster.etcdUrls}`, "--dial-timeout=1m", "--user=app:pw-app", "watch", ...flags],
    more,
  );

/** The key app/a must have the value "before". */
async function expectEndings(cluster, login, change, goOutput) {
  const words = (library) => [
    `${import.meta.dir}/grpc-clients/watch.py`,
    library,
    new URL(cluster.etcdUrls[0]).port,
  ];
  await using go = goWatch(cluster, ["--rev=2", "app/a"]);
  await using etcd3 = background([`${pythons.etcd3}/python`, ...words("etcd3"), ...login]);
  await using aetcd = background([`${pythons.aetcd}/python`, ...words("aetcd"), ...login]);
  for (const client of [go, etcd3, aetcd]) await prints(client, "before");
  await change();
  for (const client of [etcd3, aetcd]) await prints(client, /^error: .*^error: /ms);
  await prints(go, goOutput);
  expect(go.log().match(/^before$/gm)?.length, go.log()).toBe(1);
}

test.each([
  ["the same password", "UserChangePassword", { name: "app", password: "pw-app" }, /^after$/m],
  [
    "a new password",
    "UserChangePassword",
    { name: "app", password: "new" },
    /was canceled.*authentication failed/,
  ],
  ["a revoked role", "UserRevokeRole", { name: "app", role: "app" }, /was canceled.*permission denied/],
  ["auth enable", "AuthEnable", {}, /^after$/m],
])("no client is silent after %s", async (_, name, request, goOutput) => {
  await using cluster = await Cluster.start(options);
  using root = new GrpcClient(cluster.etcdAddress(0));
  await root.enableUsers("app");
  await root.call("Put", { key: "app/a", value: "before" });
  if (name === "AuthEnable") {
    await root.call("AuthDisable");
    root.headers = {};
  }
  const change = async () => {
    await root.call(name, request);
    await root.logIn("root");
    await root.call("Put", { key: "app/a", value: "after" });
  };
  await expectEndings(cluster, name === "AuthEnable" ? [] : ["app", "pw-app"], change, goOutput);
});

test("no client is silent at a standby that halts", async () => {
  await using sites = new Sites({}, options);
  await sites.start(async (client) => client.put("app/a", "before"));
  const halt = () => wipe(sites.source).then(() => startAll(sites.source));
  await expectEndings(sites.standby, [], halt, /was canceled.*gets no more changes/);
});

test("Go resumes the stream's other watch although its token has expired, and gets a large revision whole", async () => {
  await using cluster = await Cluster.start({
    ...options,
    etcd: { tokenTtl: "3s" },
    limits: { clientBytes: "9MiB" },
  });
  using root = new GrpcClient(cluster.etcdAddress(0));
  await root.enableUsers("app");
  await root.call("RoleGrantPermission", { name: "app", perm: prefix("lost") });
  for (const key of ["lost/a", "app/a"]) await root.call("Put", { key });
  await using go = goWatch(cluster, ["--interactive"], { stdin: "pipe" });
  go.child.stdin.write("watch --rev=2 lost/a\nwatch --rev=2 --prefix --prev-kv app/\n");
  for (const key of ["lost/a", "app/a"]) await prints(go, key);
  await Bun.sleep(4000);
  await root.logIn("root");
  await root.call("RoleRevokePermission", { role: "app", ...prefix("lost") });
  for (let at = 0; at < 60; at++) await root.call("Put", { key: `app/${at}`, value: "v".repeat(100_000) });
  await root.call("DeleteRange", prefix("app"));
  await root.call("Put", { key: "app/last" });
  for (const text of ["was canceled.*permission denied", "app/last|allow fragments"]) await prints(go, text);
  for (const [kind, count] of Object.entries({ DELETE: 61, PUT: 63 }))
    expect(go.log().split(`${kind}\n`).length - 1).toBe(count);
});

test.each([
  ["another watch has lost its permission", "RoleRevokePermission", { role: "app", ...prefix("lost") }],
  ["a new login", "UserChangePassword", { name: "app", password: "pw-app" }],
])("Go resumes a quiet watch beyond a compaction after %s", async (_, name, request) => {
  await using cluster = await Cluster.start(options);
  using root = new GrpcClient(cluster.etcdAddress(0));
  await root.enableUsers("app");
  await root.call("RoleGrantPermission", { name: "app", perm: prefix("lost") });
  for (const key of ["lost/a", "app/a"]) await root.call("Put", { key });
  await using go = goWatch(cluster, ["--interactive"], { stdin: "pipe" });
  go.child.stdin.write("watch --rev=2 app/a\n");
  await prints(go, "app/a");
  go.child.stdin.write("watch --rev=2 lost/a\n");
  await prints(go, "lost/a");
  for (const key of ["other/1", "other/2", "other/3"]) await root.call("Put", { key });
  await root.call("Compact", { revision: 6 });
  await root.call(name, request);
  await root.call("Put", { key: "app/a", value: "after" });
  await prints(go, /^after$|compacted/m);
  expect(go.log()).not.toContain("compacted");
});
