/** Goal: a watch, a cache or an observer that cannot follow says so, with the present reason, and nothing else does. */
import { afterEach, beforeEach, expect, spyOn, test } from "bun:test";
import { Listener, refuse } from "../../../src/rpc/listener.ts";
import { World } from "../../support/simulated/world.ts";

let emitted;
beforeEach(() => {
  emitted = spyOn(process, "emitWarning").mockImplementation(() => {});
});
afterEach(() => emitted.mockRestore());
const warnings = () => emitted.mock.calls.map(([text, { code }]) => `${code}: ${text}`);
const warningOf = (reason: string) => expect.stringMatching(new RegExp(`^KVRAFT_WATCH_DELAYED: .*${reason}`));

async function setUp(count = 1) {
  const world = new World(count);
  world.start();
  const client = world.client();
  await world.wait(client.put("flag", "1"));
  /** Without servers, no disk needs the milliseconds one by one. */
  const pass = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 50) {
      world.clock.run(49);
      await world.run(1);
    }
  };
  return { world, client, pass };
}

function refuseCertificates(world: World, { port }) {
  return new Listener(
    world,
    { host: "sim", port, roles: ["client"], connectionsMax: () => 100 },
    { greet: () => refuse("credentials", "the certificate is revoked"), frame() {}, closed() {}, log() {} },
  );
}

async function drain(items): Promise<void> {
  try {
    for await (const _ of items);
  } catch (error) {
    if (error.code !== "Closed") throw error;
  }
}

const followers = {
  watch: (client, options) => void drain(client.watch(options)),
  follow: (client, options) => void drain(client.follow(options)),
  cache: (client, options) => client.cache(options),
  "cache of a collection": (client, options) => client.collection("flags/").cache(options),
  "cache of a namespace": (client, options) => client.namespace("app/").cache(options),
};
const observer = (client) => void drain(client.namespace("app/").observe("leader"));

test.each(Object.entries({ ...followers, observer }))(
  "a %s warns once in each long outage, with the present reason",
  async (_, follow) => {
    const { world, client, pass } = await setUp();
    await world.wait(Promise.all([follow(client), follow(client)]));
    for (const count of [1, 2]) {
      await world.run(1500);
      await world.stop();
      await pass(29_000);
      expect(warnings()).toHaveLength(count - 1);
      await pass(60_000);
      expect(warnings()).toEqual(
        Array(count).fill(warningOf("Cannot reach sim:7001: nothing listens there$")),
      );
      world.start();
    }
    await world.wait(client.close());
  },
);

test.each(Object.entries(followers))(
  "a %s with onDelay warns only of a refused certificate, and goes on when that is cured",
  async (_, follow) => {
    const { world, client, pass } = await setUp(3);
    const delays = [];
    await world.wait(Promise.resolve(follow(client, { onDelay: (reason) => delays.push(reason) })));
    await world.run(100);
    await world.stop();
    await pass(40_000);
    expect(warnings()).toEqual([]);
    const listener = refuseCertificates(world, world.addresses[1]);
    await pass(40_000);
    expect(warnings()).toEqual([
      warningOf(
        "reach sim:7001, sim:7003: nothing listens there; sim:7002 refused .*: the certificate is revoked$",
      ),
    ]);
    await world.wait(listener.close());
    world.start();
    await world.until(() => delays.length > 1, "the delay has ended");
    expect(delays).toEqual([expect.any(String), undefined]);
    await world.wait(client.close());
  },
);

test("an outage gets a second warning when its cause becomes a refused certificate", async () => {
  const { world, client, pass } = await setUp();
  await world.wait(client.watch().started);
  await world.stop();
  await pass(31_000);
  refuseCertificates(world, world.addresses[0]);
  await pass(60_000);
  expect(warnings()).toEqual([warningOf("nothing listens there"), warningOf("the certificate is revoked")]);
});

test.each([{}, { from: 1 }])("a watch that waits without end for its start warns: %j", async (options) => {
  const { world, client, pass } = await setUp();
  await world.stop();
  const watch = client.watch({ ...options, timeoutMs: Infinity });
  await pass(40_000);
  expect(warnings()).toEqual([warningOf("nothing listens there")]);
  world.start();
  await world.wait(watch.started);
});

test.each(Object.entries({ ...followers, observer }))(
  "a %s that waits without end for its first read warns",
  async (_, follow) => {
    const { world, pass } = await setUp();
    await world.stop();
    const client = world.client(Infinity);
    const following = Promise.resolve(follow(client));
    await pass(40_000);
    expect(warnings()).toEqual([warningOf("nothing listens there")]);
    world.start();
    await world.wait(following);
    await world.wait(client.close());
  },
);

test("a cache that has started with stale data warns while there is no leader", async () => {
  const { world, client, pass } = await setUp(3);
  await world.run(100);
  for (const machine of world.machines.slice(1)) await machine.stop();
  await world.run(1500);
  await world.wait(client.cache({ stale: true }));
  await pass(45_000);
  expect(warnings()).toEqual([warningOf("no majority")]);
});

test("a restart, a slow reader, a wait for a lock and followers that have ended get no warning", async () => {
  const { world, client, pass } = await setUp();
  const unread = client.watch({ from: 1 });
  await world.wait(unread.started);
  await world.stop();
  world.start();
  for (let second = 0; second < 35; second++) await world.run(1000);

  const [ending, other] = [new AbortController(), world.client()];
  const { signal } = ending;
  await world.wait(other.lock("lock", { ttlMs: 600_000 }));
  other.lock("lock", { ttlMs: 600_000 }).catch(() => {});
  await world.wait(client.cache({ signal }));
  drain(client.observe("leader", { signal })).catch(() => {});
  await world.run(2000);
  await world.stop();
  await pass(20_000);
  ending.abort();
  unread.close();
  const unplaced = client.watch({ timeoutMs: Infinity });
  await pass(1000);
  unplaced.close();
  await pass(60_000);
  expect(warnings()).toEqual([]);
});
