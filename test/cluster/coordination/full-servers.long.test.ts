import { expect, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { watchesMax } from "../../../src/service/watch/watch-limits.ts";
import { isReady, metric } from "../../support/simulated/scrape.ts";
import { errorOf, onStage } from "./stage.ts";

// Goal: one application's leak of watches does not end the watches of others, and an operator can find it.

const selection = {
  range: { start: toUtf8("job"), end: toUtf8("job0") },
  kinds: ["put"],
  withPrevious: false,
};

/** Opens watches on a member until it has `count`. Returns a function that closes them. */
function leak(machine, count = watchesMax) {
  const { db } = machine.server.services.member;
  const sinks = Array.from({ length: 10 }, (_, at) => {
    const sender = { protocol: "etcd", client: { remote: `10.0.0.${at < 7 ? 7 : 8}:${4000 + at}` } };
    return { source: { ...ownSource }, sender, page() {}, progress() {}, ended() {} };
  });
  for (let at = db.watches.count; at < count; at++)
    db.watch(sinks[at % 10], selection, db.appliedRevision + 1);
  return () => {
    for (const { source } of sinks) db.left(source);
  };
}

const countOf = (machine) => machine.server.services.member.db.watches.count;

async function follows(client, watch) {
  const revision = await client.put("flag", "on");
  expect((await watch[Symbol.asyncIterator]().next()).value.revision).toBe(revision);
}

test(
  "a watch that resumes, and a client's first watch, pass over a member that is full",
  onStage(async ({ world, client, program, sleep }) => {
    const running = client.watch({ key: "flag" });
    await running.started;
    const first = world.leader;
    await client.transferLeadership();
    while (world.leader === undefined || world.leader === first) await sleep(10);
    await client.get("flag");
    leak(world.leader);
    first.crash();
    await follows(client, running);
    const other = (await program()).client;
    const fresh = other.watch({ key: "flag" });
    await fresh.started;
    await follows(other, fresh);
    expect(
      world.machines
        .filter(({ isRunning }) => isRunning)
        .map(countOf)
        .sort(),
    ).toEqual([watchesMax, 2]);
  }, 3),
);

test(
  "a watch fails if every member is full, or if its client has running watches, which stay",
  onStage(async ({ world, client, program }) => {
    const delays = [];
    const running = client.watch({ key: "flag", onDelay: (reason) => delays.push(reason) });
    await running.started;
    leak(world.leader);
    expect((await errorOf(client.watch({ key: "more" }).started)).code).toBe("ErrBusy");
    await follows(client, running);
    expect(delays).toEqual([]);
    const [close] = world.machines.filter((each) => each !== world.leader).map((each) => leak(each));
    const other = (await program()).client;
    expect(await errorOf(other.watch({ key: "flag" }).started)).toMatchObject({
      code: "ErrBusy",
      message: expect.stringContaining("The server has 100000 watches"),
    });
    close();
    await other.watch({ key: "flag" }).started;
  }, 3),
);

test(
  "if no member has room for all watches that resume, those that fit go on, and the others fail",
  onStage(async ({ world, client }) => {
    const watches = [1, 2, 3].map(() => client.watch({ key: "flag" }));
    await Promise.all(watches.map(({ started }) => started));
    for (const machine of world.machines) if (machine !== world.leader) leak(machine, watchesMax - 2);
    world.leader.crash();
    expect((await errorOf(watches[2][Symbol.asyncIterator]().next())).code).toBe("ErrBusy");
    await follows(client, watches[0]);
  }, 3),
);

test(
  "a member warns before it is full, stays ready, and names who has the most watches",
  onStage(async ({ world, client, sleep }) => {
    const follower = world.machines.find((machine) => machine !== world.leader);
    const warnings = async () => (await client.status()).flatMap((node) => node.warnings ?? []);
    await client.watch({ key: "flag" }).started;
    const close = leak(follower, 80_000);
    await sleep(1100);
    expect([await warnings(), follower.warnings]).toEqual([[], []]);
    leak(follower, 80_010);
    await sleep(2200);
    expect(await warnings()).toEqual(["This server has 80010 watches, and may have 100000"]);
    expect([metric(follower, 'condition{code="WatchesNearLimit"}'), isReady(follower)]).toEqual([1, true]);
    expect(follower.warnings).toEqual([expect.stringContaining("10.0.0.7 (etcd) has 56007 of them")]);
    expect(await client.activity()).toMatchObject({
      watches: 80_011,
      watchHolders: [
        { protocol: "etcd", address: "10.0.0.7", watches: 56_007 },
        { protocol: "etcd", address: "10.0.0.8", watches: 24_003 },
        { protocol: "native", watches: 1 },
      ],
    });
    close();
    expect(await warnings()).toEqual([]);
  }, 3),
);
