import { afterAll, expect, test } from "bun:test";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { status } from "@grpc/grpc-js";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { etcd3Of, GrpcClient, prefix } from "./clients.ts";

// Goal: a watch that the server ends takes its stream with it, and no client loops or misses events because of that.
// The clients of Go and Python are in test/e2e/outside/watch-endings.test.ts.

afterAll(cleanUp);

async function withServer(run, options = {}) {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {}, settings: { bcryptCost: 4 }, ...options });
  using root = new GrpcClient(cluster.etcdAddress(0));
  await run(root, cluster);
}

/** `seen` has the values and errors that a watcher of etcd3 has got. */
async function watcherOf(client, name) {
  const watcher = Object.assign(await client.watch().prefix(name).withPreviousKV().create(), { seen: [] });
  return watcher
    .on("put", ({ value }) => watcher.seen.push(`${value}`))
    .on("error", ({ message }) => watcher.seen.push(message));
}

const auth = { username: "app", password: "pw-app" };

test.each([
  ["UserChangePassword", { name: "app", password: "new" }, "log in again"],
  ["UserDelete", { name: "app" }, "log in again"],
  ["UserRevokeRole", { name: "app", role: "app" }, "Permission denied"],
])("%s ends the stream with Unavailable, and the resumed watch is refused", (name, request, cause) =>
  withServer(async (root, cluster) => {
    await root.enableUsers("app");
    using app = new GrpcClient(cluster.etcdAddress(0));
    await app.logIn("app");
    const watch = await app.watch({ key: "app/a" });
    const gateway = await fetch(`${cluster.etcdUrls[0]}/v3/watch`, {
      method: "POST",
      headers: { authorization: app.headers.token },
      body: JSON.stringify({ create_request: { key: btoa("app/a") } }),
    });
    await root.call(name, request);
    const [code, details] = [status.UNAVAILABLE, expect.stringContaining(cause)];
    expect(await watch.ended).toEqual({ code, details });
    expect(JSON.parse((await gateway.text()).split("\n")[1])).toEqual({ error: { code, message: details } });
    const resumed = await app.watch({ key: "app/a" });
    expect(resumed.responses).toMatchObject([{ created: true, canceled: true }]);
    expect(await resumed.ended).toEqual({ code, details });
  }),
);

test("a stream stays open if a watch follows its refused one", () =>
  withServer(async (root, cluster) => {
    await root.enableUsers("app");
    using app = new GrpcClient(cluster.etcdAddress(0));
    await app.logIn("app");
    const used = app.open(
      "Watch",
      ...["secret", "app/a", "secret"].map((key) => ({ createRequest: { key } })),
    );
    await used.response(2);
    await (await app.watch({ key: "secret" })).ended;
    await root.call("Put", { key: "app/a" });
    expect((await used.response(3)).events).toHaveLength(1);
  }));

test.each([
  ["resume", "1h", "after"],
  ["fail if their token has expired", "3s", "invalid auth token"],
])("when watches of etcd3 lose their permission, the others %s", (_, tokenTtl, outcome) =>
  withServer(
    async (root, cluster) => {
      await root.enableUsers("app");
      await root.call("RoleGrantPermission", { name: "app", perm: prefix("lost") });
      using app = etcd3Of(cluster, 0, { auth });
      const watchers = [];
      for (const name of ["lost/", "app/", "lost/", "app/"]) watchers.push(await watcherOf(app, name));
      if (tokenTtl === "3s") await Bun.sleep(4500);
      await root.logIn("root");
      const disconnected = once(watchers[1], "disconnected");
      await root.call("RoleRevokePermission", { role: "app", ...prefix("lost") });
      await disconnected;
      await root.call("Put", { key: "app/a", value: "after" });
      await until("no watcher is silent", () => watchers.every(({ seen }) => seen.length > 0));
      const pair = ["permission denied", outcome].map((text) => [expect.stringContaining(text)]);
      expect(watchers.map(({ seen }) => seen)).toEqual([...pair, ...pair]);
      if (outcome === "after") for (const at of [1, 3]) await watchers[at].cancel();
    },
    { etcd: { tokenTtl } },
  ),
);

test("a revision that is too large ends the stream with a final code, and etcd3 does not skip it", () =>
  withServer(
    async (root, cluster) => {
      for (let at = 0; at < 60; at++)
        await root.call("Put", { key: `big/${at}`, value: "v".repeat(100_000) });
      using client = etcd3Of(cluster);
      const { seen } = await watcherOf(client, "big/");
      const { revision } = (await root.call("DeleteRange", prefix("big"))).header;
      await until("etcd3 has an error", () => seen.length > 0);
      const details = expect.stringContaining("allow fragments");
      expect(seen).toEqual([details]);
      const watch = await root.watch({ ...prefix("big"), prevKv: true, startRevision: revision });
      expect(await watch.ended).toEqual({ code: status.RESOURCE_EXHAUSTED, details });
    },
    { limits: { clientBytes: "9MiB" } },
  ));

test("a corrupt value ends the stream with a final code, because each resumed watch would meet it again", () =>
  withServer(async (root, cluster) => {
    const values = Array.from({ length: 40 }, () => crypto.getRandomValues(Buffer.alloc(20_000)));
    for (const [at, value] of values.entries()) await root.call("Put", { key: `big/${at}`, value });
    await cluster.stop(0);
    const [path] = new Bun.Glob("store/*.run").scanSync({ cwd: cluster.dataDir(0), absolute: true });
    const bytes = readFileSync(path);
    bytes[bytes.indexOf(values[20].subarray(100, 116))] ^= 1;
    writeFileSync(path, bytes);
    cluster.restart(0);
    const watch = await root.watch({ ...prefix("big"), startRevision: 2 });
    expect((await watch.ended).code).toBe(status.DATA_LOSS);
  }));

test("quiet watches resume after a compaction, when another watch has ended their stream", () =>
  withServer(async (root, cluster) => {
    await root.enableUsers("app");
    await root.call("RoleGrantPermission", { name: "app", perm: prefix("lost") });
    using app = etcd3Of(cluster, 0, { auth });
    const [kept, lost] = [await watcherOf(app, "app/"), await watcherOf(app, "lost/")];
    await root.call("Compact", { revision: await putOthers(root) });
    await root.call("RoleRevokePermission", { role: "app", ...prefix("lost") });
    await until("the lost watch has an error", () => lost.seen.length > 0);
    await root.call("Put", { key: "app/a", value: "after" });
    await until("the other watch is not silent", () => kept.seen.length > 0);
    expect(kept.seen).toEqual(["after"]);
    await kept.cancel();
  }));

test("before its stream ends, each watch is told its position, unless it starts in the future", () =>
  withServer(async (root, cluster) => {
    await root.enableUsers("app");
    await root.call("RoleGrantPermission", { name: "app", perm: prefix("lost") });
    using app = new GrpcClient(cluster.etcdAddress(0));
    await app.logIn("app");
    const requests = [{ key: "lost/a" }, { key: "app/a" }, { key: "app/b", startRevision: 1000 }];
    const stream = app.open("Watch", ...requests.map((createRequest) => ({ createRequest })));
    await stream.response(2);
    const revision = await putOthers(root);
    await root.call("RoleRevokePermission", { role: "app", ...prefix("lost") });
    await stream.ended;
    const progress = stream.responses.slice(3).filter(({ canceled }) => !canceled);
    expect(progress.map(({ watchId, header }) => [Number(watchId), header.revision])).toEqual([
      [1, revision],
    ]);
  }));

/** Returns the last revision. */
async function putOthers(root) {
  for (const key of ["other/1", "other/2"]) await root.call("Put", { key });
  return (await root.call("Put", { key: "other/3" })).header.revision;
}
