import { expect, spyOn, test } from "bun:test";
import { clientEndsOf, KVClient, operations } from "../../../src/client/kv-client.ts";
import { Prng } from "../../../src/env/prng.ts";
import { UsageWalk } from "../../../src/kv/reports/usage-walk.ts";
import { repetitions } from "../../support/repetitions.ts";
import { World } from "../../support/simulated/world.ts";

// Goal: `client.activity` and `client.usage` tell the truth, and only to those who may know it.
// Method: whole servers in virtual time.

async function started(servers = 3, limits = {}) {
  const world = new World(servers, 1, limits);
  world.start();
  const client = world.client(60_000);
  await world.wait(client.members());
  await world.until(() => world.leader !== undefined, "a leader");
  const clientOf = (options, addresses = world.addresses) =>
    new KVClient(clientEndsOf(addresses, world), { env: world, ...options });
  const followers = world.machines.filter((machine) => machine !== world.leader);
  const each = (length, call) => world.wait(Promise.all(Array.from({ length }, (_, at) => call(at))));
  return { world, client, clientOf, followers, each };
}

async function withUsers() {
  const stage = await started();
  const { world, client, clientOf } = stage;
  for (const user of ["root", "ann"]) await world.wait(client.users.add(user, `password of ${user}`));
  await world.wait(client.roles.add("app"));
  for (const keys of [{ prefix: "app/" }, { key: "shared/one" }])
    await world.wait(client.roles.grant("app", "readwrite", keys));
  await world.wait(client.roles.grant("app", "write", { prefix: "inbox/" }));
  await world.wait(client.users.grant("root", "admin"));
  await world.wait(client.users.grant("ann", "app"));
  await world.wait(client.auth.enable());
  const [root, ann] = ["root", "ann"].map((user) => clientOf({ user, password: `password of ${user}` }));
  return { ...stage, root, ann };
}

test("forwarded, redirected and batched requests, and watch events, count once each", async () => {
  const { world, client, clientOf, followers, each } = await started();
  const via = [followers[0].address];
  const clients = {
    direct: client,
    forwarded: clientOf({ pinned: true }, via),
    redirected: clientOf({}, via),
  };
  for (const [name, sender] of Object.entries(clients)) {
    const watches = [1, 2].map(() => client.watch({ prefix: `${name}/` }));
    await each(2, (at) => watches[at].started);
    for (const watch of watches) void Array.fromAsync(watch);
    await world.wait(
      sender
        .transaction()
        .then(...[1, 2, 3].map((at) => operations.put(`${name}/${at}`, "v")))
        .run(),
    );
    await each(7, (at) => sender.put(`${name}/${at}/state`, "v"));
    await each(4, () => sender.get(`${name}/1`));
    await world.wait(sender.count({ prefix: `${name}/` }));
  }
  // The members have begun to count at slightly different times, which matters less after a while.
  await world.run(8000);
  const { prefixes, keys } = await world.wait(client.activity());
  const unit = keys.find(({ keyText }) => keyText === "direct/1").readsPerSecond / 4;
  for (const name of Object.keys(clients)) {
    const row = prefixes.find(({ prefixText }) => prefixText === `${name}/`);
    const counts = [row.readsPerSecond, row.writesPerSecond, row.eventsPerSecond].map((rate) =>
      Math.round(rate / unit),
    );
    expect([name, ...counts]).toEqual([name, 5, 10, 20]);
  }
});

test("members that do not answer are named, and the last one answers without a leader", async () => {
  const { world, client, followers } = await started();
  await world.wait(client.put(`a/${"k".repeat(3000)}`, "v"));
  followers[0].crash();
  followers[1].mute(true);
  await world.until(() => world.leader === undefined, "no leader");
  const { members, keys } = await world.wait(client.activity());
  expect(members.filter(({ error }) => error?.includes("does not answer"))).toHaveLength(2);
  expect(keys).toMatchObject([{ keyText: `a/${"k".repeat(254)}`, isCut: true }]);
});

test("a slow request is told with its address, user and prefix, and without its key or value", async () => {
  const { world, root, ann } = await withUsers();
  await world.wait(ann.get("app/a"));
  const { leader } = world;
  leader.isDiskHung = true;
  const puts = Promise.all([ann.put("app/small", ""), ann.put("app/tokens/secret", "secret".repeat(100))]);
  await world.run(550);
  leader.isDiskHung = false;
  await world.wait(puts);
  expect(leader.warnings).toContainEqual(
    expect.stringMatching(/^slow put from \S+:\d+ .*; bytes: \d{3}; user: "ann"; prefix: "app\/tokens\/"$/),
  );
  expect(leader.lines.join()).not.toContain("secret");
  const { slowRequests, clients } = await world.wait(root.activity());
  expect(slowRequests[0]).toMatchObject({ kind: "put", user: "ann", prefixText: "app/tokens/" });
  expect(clients.find(({ user }) => user === "ann").latencyMs).toBeGreaterThan(300);
});

test("only administrators see the activity, and a user measures only what it may read", async () => {
  const { world, client, root, ann, each } = await withUsers();
  const keys = ["a", "app/1", "app/2", "app0", "inbox/1", "shared/one", "shared/one/more", "z"];
  await each(keys.length, (at) => root.put(keys[at], "v"));
  expect(await world.rejectionOf(ann.activity())).toMatchObject({ code: "ErrPermission" });
  for (const call of ["activity", "usage"])
    expect(await world.rejectionOf(client[call]())).toMatchObject({ code: "ErrUnauthenticated" });
  const seen = async (user, prefix) =>
    (await world.wait(user.usage({ prefix }))).largestKeys.map(({ keyText }) => keyText).sort();
  expect(await seen(root, "")).toEqual(keys);
  expect(await seen(ann, "")).toEqual(["app/1", "app/2", "shared/one"]);
  expect(await seen(ann, "a")).toEqual(["app/1", "app/2"]);
  for (const prefix of ["inbox/", "app0", "z"]) expect(await seen(ann, prefix)).toEqual([]);
});

test("a few keys with a long history are named, in slices and pages that end inside of a key", async () => {
  const { world, client, each } = await started(1);
  await each(12, (at) => client.put(`services/${at}`, "address"));
  await each(5000, () => client.put("health/node", "123456789"));
  const { slice } = UsageWalk.prototype;
  // Each slice takes so long that it ends its page.
  using slices = spyOn(UsageWalk.prototype, "slice").mockImplementation(function (...given) {
    slice.apply(this, given);
    Object.defineProperty(this, "isPageFull", { value: true });
  });
  const { prefixes, largestKeys } = await world.wait(client.usage());
  expect(slices).toHaveBeenCalledTimes(3);
  expect(prefixes.map(({ prefixText, keys }) => [prefixText, keys])).toEqual([
    ["health/", 1],
    ["services/", 12],
  ]);
  expect(largestKeys[0]).toMatchObject({ keyText: "health/node", liveBytes: 20, historyBytes: 4999 * 20 });
});

test("of very many prefixes the largest are kept, and progress is told", async () => {
  const { world, client, each } = await started(1);
  await each(4000, (at) => client.put(`${`${at}`.padStart(30, "0")}/k`, at === 7 ? "large" : ""));
  const progress = [];
  const usage = await world.wait(client.usage({ onProgress: ({ keys }) => progress.push(keys) }));
  expect(usage).toMatchObject({ keys: 4000, omittedPrefixes: 3000 });
  expect(usage.prefixes[0].prefixText).toEndWith("007/");
  expect(progress).toHaveLength(3);
  for (const wrong of [{ depth: 33 }, { depth: -1 }, { prefix: 1 }])
    await expect(client.usage(wrong)).rejects.toThrow(TypeError);
});

test("measuring reads no large values, and others are answered while it waits for the disk", async () => {
  const { world, client, each } = await started(1);
  await each(200, (at) => client.put(`big/${1000 + at}`, "v".repeat(20_000)));
  await world.stop();
  world.start();
  await world.wait(client.put("warm", "1"));
  const [machine] = world.machines;
  const fetches = [];
  machine.tables.fetchLater = (fetch) => fetches.push(fetch) > 0;
  let usage: unknown;
  void client.usage({ prefix: "big/" }).then((found) => (usage = found));
  await world.until(() => fetches.length > 0, "a read waits");
  expect(await world.wait(client.get("warm"))).toBe("1");
  let count = 0;
  await world.until(() => {
    while (count < fetches.length) fetches[count++]();
    return usage !== undefined;
  }, "it is measured");
  expect(usage).toMatchObject({ keys: 200, liveBytes: 200 * 20_008 });
  expect(count).toBeLessThan(10);
});

const { SEED } = process.env;
const seeds = SEED ? [Number(SEED)] : Array.from({ length: repetitions(4, 60) }, (_, at) => at + 1);

test.each(seeds)(
  "the space is that of a model, across files, deletions and compactions (SEED=%d)",
  async (seed) => {
    const prng = new Prng(seed);
    const { world, client, each } = await started(1, { memtableBytes: 64 * 1024 });
    const text = (most) =>
      Array.from({ length: prng.int(0, most) }, () => prng.pick(["a", "0", "/"])).join("");
    /** The sizes of each key's present value and of its history. */
    const model = new Map<string, { live?: number; history: number }>();
    for (let round = 0; round < 12; round++) {
      await each(400, () => {
        const key = text(6);
        const { live, history = 0 } = model.get(key) ?? {};
        if (prng.chance(1, 4)) {
          if (live !== undefined) model.set(key, { history: history + live + key.length });
          return client.delete(key);
        }
        const bytes = prng.pick([0, 9, 700]);
        model.set(key, { live: key.length + bytes, history: history + (live ?? 0) });
        return client.put(key, "v".repeat(bytes));
      });
      if (prng.chance(1, 5)) {
        await world.wait(client.compact((await world.wait(client.status()))[0].revision));
        for (const sizes of model.values()) sizes.history = 0;
      }
      const [prefix, depth] = [text(round % 3), prng.int(0, 3)];
      const wanted = { [prefix]: [0, 0, 0] };
      for (const [key, { live, history }] of model) {
        if (!key.startsWith(prefix) || (live === undefined && history === 0)) continue;
        const ends = [...key.matchAll(/(?<!^)\//g)]
          .map(({ index }) => index + 1)
          .filter((end) => end > prefix.length);
        for (const name of [prefix, ...ends.slice(0, depth).map((end) => key.slice(0, end))])
          wanted[name] = [Number(live !== undefined), live ?? 0, history].map(
            (more, at) => more + (wanted[name]?.[at] ?? 0),
          );
      }
      const usage = await world.wait(client.usage({ prefix, depth }));
      const rows = [{ ...usage, prefixText: prefix }, ...usage.prefixes];
      expect(
        Object.fromEntries(rows.map((row) => [row.prefixText, [row.keys, row.liveBytes, row.historyBytes]])),
      ).toEqual(wanted);
    }
  },
);
