/** One seeded run of continuous.release.search.test.ts. The model follows the calls of one client, and never reads the history. */
import { deepStrictEqual, ok, rejects } from "node:assert";
import { Prng } from "../../../src/env/prng.ts";
import { keyOfRow, rowCovers } from "../../../src/kv/expiry/expiry-index.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { expiryPrefix } from "../../../src/wire/expiry-row.ts";
import { Site } from "./site.ts";

class Model {
  revision = 1;
  readonly keys = new Map();
  readonly leases = new Map();
  readonly users = new Set();
  /** The time to live of every lease that there ever was. */
  readonly ttls = new Map();
  /** The last state of each revision. */
  readonly states = new Map();
  /** The first revision at which each list of users existed. */
  readonly usersSince = new Map([["", 1]]);

  /** Makes one revision. A change without a value is a deletion. */
  change(changes) {
    if (changes.length > 0) this.revision++;
    for (const { key, value, lease, expires } of changes) {
      const { created = this.revision, count = 0 } = this.keys.get(key) ?? {};
      if (value === undefined) this.keys.delete(key);
      else this.keys.set(key, { value, created, modified: this.revision, count: count + 1, lease, expires });
    }
    const users = [...this.users].sort().join();
    if (!this.usersSince.has(users)) this.usersSince.set(users, this.revision);
    this.states.set(this.revision, { keys: new Map(this.keys), leases: new Map(this.leases), users });
  }

  deleteWhere(isMeant) {
    this.change([...this.keys].filter(([key, record]) => isMeant(key, record)).map(([key]) => ({ key })));
  }
}

function writesOf({ client, world }, model, prng) {
  const someKey = () => `key/${prng.int(0, 30)}`;
  const put = async (key = someKey(), options = {}) => {
    const value = `${prng.u32()}`.repeat(prng.int(0, 20));
    const revision = await client.put(key, value, options);
    const expires = options.ttlMs && (await client.getRecord(key, { revision })).expires;
    model.change([{ key, value, lease: options.lease, expires: expires && Number(expires) }]);
    deepStrictEqual(revision, model.revision);
  };
  const grant = async (ttlMs = prng.int(1, 9) * 3_600_000) => {
    const id = await client.leases.grant({ ttlMs, id: `${model.ttls.size + 1}`.padStart(16, "0") });
    for (const map of [model.leases, model.ttls]) map.set(id, ttlMs);
    return id;
  };
  const someLease = () => (model.leases.size > 0 ? prng.pick([...model.leases.keys()]) : grant());
  const revoke = async (id) => {
    await client.leases.revoke(id);
    model.leases.delete(id);
    model.deleteWhere((_, { lease }) => lease === id);
  };
  const batch = async (changes) => {
    await client.batch(changes.map((each) => ({ type: "value" in each ? "put" : "delete", ...each })));
    model.change(changes);
  };
  const usual = [
    put,
    grant,
    async () => put(someKey(), { lease: await someLease() }),
    () => put(someKey(), { ttlMs: 3_600_000 }),
    () => {
      const keys = [...new Set([someKey(), someKey(), someKey(), someKey()])];
      return batch(
        keys.map((key) => (model.keys.has(key) && prng.chance(1, 2) ? { key } : { key, value: key })),
      );
    },
    async () => revoke(await someLease()),
    async () => {
      await put("brief", { ttlMs: 30 });
      while ((await client.get("brief")) !== undefined)
        await new Promise((resume) => world.clock.after(10, resume));
      model.change([{ key: "brief" }]);
    },
    async () => {
      const name = `user${prng.int(0, 9)}`;
      if (model.users.delete(name)) return client.users.delete(name);
      model.users.add(name);
      await client.users.add(name, null);
    },
  ];
  /** Its events fill several rows, and its deletion takes several turns. */
  const large = async () => {
    const lease = await grant();
    for (const part of [1, 2]) {
      const puts = Array.from({ length: 4200 }, (_, at) => ({
        key: `${"large/".repeat(3)}${part}/${at}`,
        value: "",
      }));
      await client.batch(
        puts.map((each) => ({ type: "put", ...each })),
        { lease },
      );
      model.change(puts.map((each) => ({ ...each, lease })));
    }
    await client.leases.revoke(lease);
    model.leases.delete(lease);
    model.deleteWhere((key) => key.startsWith("large/"));
  };
  return { put, grant, revoke, usual, large };
}

/** Each fault begins, and returns how it ends. */
function faultsOf(site) {
  const { world } = site;
  const kill = (machine = world.machines[0]) => {
    machine.crash();
    return () => site.start(machine);
  };
  const cutOff = (machine = world.machines[0]) => {
    machine.mute(true);
    return () => world.run(1_500).then(() => machine.mute(false));
  };
  const ofStorage = (fault) => () => {
    site.fault = fault;
    return () => (site.fault = undefined);
  };
  return [
    ...[kill, cutOff].flatMap((begin) => [() => begin(site.saver), () => begin(world.leader)]),
    ...["away", "refused", "unconfirmed", "slow"].map(ofStorage),
  ];
}

/** With `isSettled`, an increment ends with the last state of the revision. So leases and users are exact, too. */
async function compare(site, model, revision, isSettled) {
  const { backup, rows, machine } = await site.restore({ revision });
  const wanted = model.states.get(revision);
  const keys = rows.flatMap(({ key, value, created, modified, count, lease, expires }) =>
    key ? [[fromUtf8(key), { value: fromUtf8(value), created, modified, count, lease, expires }]] : [],
  );
  ok(
    backup.revision === revision && Bun.deepEquals(new Map(keys), wanted.keys),
    `the keys of revision ${revision} differ`,
  );
  while (machine.isLoading) machine.continueLoading();
  for (const [id, ttlMs] of model.ttls) {
    const lease = machine.leases.get(id);
    const leased = keys.filter(([, record]) => record.lease === id).map(([key]) => key);
    deepStrictEqual([...machine.leases.keysOf(id)].map(fromUtf8), leased);
    const allowed = isSettled ? [wanted.leases.get(id)] : [undefined, ttlMs, 60_000];
    ok(
      allowed.includes(lease?.ttlMs),
      `the leases of revision ${revision} differ: ${id} has ${lease?.ttlMs}, wanted ${allowed}`,
    );
    if (lease) deepStrictEqual(lease.deadlineMs - machine.clockMs, lease.ttlMs);
  }
  const indexed = rows.filter(
    ({ storeKey: row, value }) =>
      row?.[0] === expiryPrefix && rowCovers(row, value, wanted.keys.get(fromUtf8(keyOfRow(row)))?.expires),
  );
  deepStrictEqual(indexed.length, keys.filter(([, { expires }]) => expires).length);
  const users = [...machine.users.byName.keys()].sort().join();
  ok(
    isSettled ? users === wanted.users : model.usersSince.get(users) <= revision,
    `the users of revision ${revision} differ`,
  );
}

/**
 * During a takeover, two members write branches of one chain, and a restore may take the one whose increments end
 * elsewhere. Returns the revisions at which the increments of such branches end.
 */
function branchedRevisionsOf(names) {
  const increments = names.map((name) => /^(.+\.\d{8})-.+Z-r(\d+)-/.exec(name)).filter(Boolean);
  const branches = [...Map.groupBy(increments, ([, place]) => place).values()].filter(
    ({ length }) => length > 1,
  );
  return new Set(branches.flat().map(([, , revision]) => Number(revision)));
}

export async function runModel(seed) {
  const [site, model, prng] = [new Site(seed, { everyMs: 6_000 }), new Model(), new Prng(seed)];
  const { world, client } = site;
  const { put, grant, revoke, usual, large } = writesOf(site, model, prng);
  const write = async (count) => {
    await world.wait(put());
    for (let at = 0; at < count; at++) {
      await world.wait(prng.pick(usual)());
      model.change([]);
      await world.run(prng.int(0, 40));
    }
  };
  await site.settle();
  // While one member saves, even a compaction of all history costs nothing.
  await world.wait(large());
  const largeRevision = model.revision;
  for (let round = 0; round < 3; round++) {
    await write(5);
    await world.wait(put());
    await world.wait(client.compact());
  }
  const settled = [];
  const faults = faultsOf(site);
  while (faults.length > 0) {
    await world.wait(grant());
    await world.wait(put());
    await site.settle();
    settled.push(model.revision);
    const savedLeases = [...model.leases.keys()];
    await write(8);
    const end = faults.splice(prng.int(0, faults.length - 1), 1)[0]();
    // The backup has this lease, and the member that takes over does not see its end.
    const lease = savedLeases.find((id) => model.leases.has(id));
    if (lease) await world.wait(revoke(lease));
    await write(12);
    // As Kubernetes does, this keeps the recent history.
    await world.wait(client.compact(settled.at(-1)));
    await end();
    await write(8);
  }
  await site.settle();
  const lastWhole = model.revision;
  deepStrictEqual(await site.stretches(), [["span", 1, lastWhole]], "the backup has a gap");

  // Only the backup member's spool has these changes, and it is lost with its process.
  site.fault = "refused";
  await write(20);
  await world.wait(client.compact());
  await world.run(1_000);
  for (const machine of world.machines) machine.crash();
  site.fault = undefined;
  for (const machine of world.machines) site.start(machine);
  await site.settle();
  await rejects(site.restore({ revision: lastWhole + 1 }), new RegExp(`gap.*--to ${lastWhole}$`));
  await write(8);
  await site.settle();

  const branched = branchedRevisionsOf(site.store.names);
  ok(
    settled.filter((revision) => branched.has(revision)).length < settled.length / 2,
    "most settled revisions are compared exactly",
  );
  for (const revision of [...settled, model.revision])
    await compare(site, model, revision, !branched.has(revision));
  const drawn = Array.from({ length: 50 }, () => prng.int(2, lastWhole));
  for (const revision of [largeRevision - 1, largeRevision, ...drawn])
    await compare(site, model, revision, false);
  const count = (text) => site.lines.filter((line) => line.includes(text)).length;
  return {
    takeovers: count("continues the chain"),
    backups: count("made the backup"),
    failures: count("failed"),
  };
}
