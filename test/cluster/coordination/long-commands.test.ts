// Goal: renewals are answered behind a long command, with what applying them gives. Method: no member applies anything
// until the test lets it. `RenewalBatch` asserts that each early answer was right.
import { expect, spyOn, test } from "bun:test";
import { clientEndsOf } from "../../../src/client/client-ends.ts";
import { KVClient } from "../../../src/client/kv-client.ts";
import { Raft } from "../../../src/raft/raft.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { World } from "../../support/simulated/world.ts";

const root = { user: "root", password: "secret" };
const holderLogin = { user: "holder", password: "secret" };

function behindLongCommand(run, limits = {}) {
  return async () => {
    const world = new World(3, 1, limits);
    // The lease clock stops when nothing was applied for an election timeout.
    world.timings = { ...world.timings, electionMaxMs: 4000 };
    world.start();
    const clientOf = (login) =>
      new KVClient(clientEndsOf(world.addresses, world), { env: world, timeoutMs: 15_000, ...login });
    const sleep = (ms) => new Promise((resume) => world.clock.after(ms, resume));
    /** Returns the answer if it comes within 100 ms. */
    const soon = (answer) => Promise.race([answer, sleep(100).then(() => "waits")]);
    using held = new DisposableStack();
    const hold = () => held.use(spyOn(Raft.prototype, "takeCommitted").mockReturnValue([]));
    const [admin, holder] = [clientOf(root), clientOf(holderLogin)];
    await world.wait(run({ world, admin, holder, sleep, soon, hold, release: () => held.dispose() }));
  };
}

test(
  "a lease is renewed for several times to live behind a long command, and one that nobody renews ends",
  behindLongCommand(async ({ admin, holder, sleep, soon, hold, release }) => {
    const [kept, lapsed] = [
      await holder.leases.grant({ ttlMs: 1000 }),
      await holder.leases.grant({ ttlMs: 1000 }),
    ];
    await admin.put("lock", "1", { lease: kept });
    hold();
    const write = admin.put("waits", "1");
    for (let round = 0; round < 8; round++, await sleep(400))
      expect(await soon(holder.leases.renew(kept))).toBe(1000);
    expect(await soon(holder.leases.renew(lapsed))).toBeUndefined();
    expect(await soon(holder.leases.renew("00000000000000ab"))).toBeUndefined();
    expect(await soon(write)).toBe("waits");
    release();
    await write;
    expect(await admin.get("lock")).toBe("1");
  }),
);

test.each([
  ["a revocation of the lease", (admin, lease) => admin.leases.revoke(lease), undefined],
  ["a key that the holder may not write", (admin, lease) => admin.put("foreign", "1", { lease }), undefined],
  ["the loss of the holder's role", (admin) => admin.users.revoke("holder", "own"), undefined],
  ["a key of the holder", (admin, lease) => admin.put("own/b", "1", { lease }), 60_000],
  ["a new role", (admin) => admin.roles.add("other"), 60_000],
])("a renewal behind %s is answered early only if it succeeds", (_, change, ttlMs) =>
  behindLongCommand(async ({ admin, holder, soon, hold, release }) => {
    await admin.roles.add("own");
    await admin.roles.grant("own", "readwrite", { prefix: "own/" });
    for (const [{ user, password }, role] of [
      [root, "admin"],
      [holderLogin, "own"],
    ]) {
      await admin.users.add(user, password);
      await admin.users.grant(user, role);
    }
    await admin.auth.enable();
    const lease = await holder.leases.grant({ ttlMs: 60_000 });
    await admin.put("own/a", "1", { lease });
    hold();
    expect(await soon(change(admin, lease))).toBe("waits");
    const renewal = holder.leases.renew(lease);
    expect(await soon(renewal)).toBe(ttlMs ?? "waits");
    release();
    expect(await renewal).toBe(ttlMs);
  })(),
);

test(
  "the revocation of one lease costs a client none of its other leases",
  behindLongCommand(async ({ admin, holder, sleep, hold, release }) => {
    const [kept, revoked] = await Promise.all([1, 2].map(() => holder.lease({ ttlMs: 1000 })));
    await admin.put("logs in", "1");
    hold();
    const revocation = admin.leases.revoke(revoked.id);
    await sleep(2500);
    expect([kept.lost.aborted, revoked.lost.aborted]).toEqual([false, true]);
    release();
    await revocation;
    expect(await holder.leases.renew(kept.id)).toBe(1000);
  }),
);

test(
  "a lease whose renewal is undecided for a while is kept",
  behindLongCommand(async ({ admin, holder, soon, sleep, hold, release }) => {
    const leases = await Promise.all([1, 2].map(() => holder.lease({ ttlMs: 1000 })));
    await admin.put("logs in", "1");
    hold();
    expect(await soon(admin.leases.grant({ id: leases[0].id, ttlMs: 1000 }).catch(() => {}))).toBe("waits");
    // Two renewals are due meanwhile, and the next one would be too late.
    await sleep(730);
    release();
    await sleep(1000);
    expect(leases.map(({ lost }) => lost.aborted)).toEqual([false, false]);
  }),
);

test(
  "renewals that were lost with the leadership hold back no answer of a later term",
  behindLongCommand(async ({ world, admin, holder, sleep, soon, hold }) => {
    const lease = await holder.leases.grant({ ttlMs: 60_000 });
    const [first, { leaderId }] = [world.leader, await admin.members()];
    const renew = () => first.server.services.member.db.renew({ source: ownSource, timeoutMs: 5000 }, lease);
    const followers = world.machines.filter((machine) => machine !== first);
    for (const follower of followers) follower.crash();
    for (let count = 0; count < 40; count++, await sleep(2)) renew().catch(() => {});
    first.mute(true);
    while (first.server.isLeader) await sleep(50);
    for (const follower of followers) follower.start();
    await admin.put("other term", "1");
    first.mute(false);
    await sleep(2000);
    await admin.transferLeadership(leaderId);
    await renew();
    expect(first.server.isLeader).toBe(true);
    hold();
    expect(await soon(renew())).toMatchObject({ ttlMs: 60_000 });
  }),
);

test.each([{ requestsInFlight: 10 }, { uncommittedBytes: 5000 }])(
  "each member takes renewals when other writes have filled %j",
  (limits) =>
    behindLongCommand(async ({ world, holder, sleep, soon, hold }) => {
      const lease = await holder.leases.grant({ ttlMs: 60_000 });
      const requester = { source: ownSource, timeoutMs: 5000 };
      const members = world.machines
        .toSorted((a, b) => a.server.isLeader - b.server.isLeader)
        .map(({ server }) => server.services.member.db);
      hold();
      for (const member of members) {
        for (let count = 0; count < 20; count++)
          member.put(requester, Buffer.from("a"), new Uint8Array(500)).catch(() => {});
        await sleep(50);
      }
      for (const member of members)
        expect(await soon(member.renew(requester, lease))).toMatchObject({ ttlMs: 60_000 });
    }, limits)(),
);
