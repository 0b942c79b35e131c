// Goal: a standby that applies the feed of a source has the source's states, however the changes are cut into commands.
import { expect, test } from "bun:test";
import { noDeadlineMs } from "../../../src/kv/lease/lease-rows.ts";
import { emptyBytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import {
  bytesOfCommand,
  expireCommand,
  featureLevelCommand,
  followCommand,
  renewCommand,
  roleCommand,
  sessionlessPut,
  sessionlessTransaction,
  transactionCommand,
  usersCommand,
} from "../../../src/wire/command.ts";
import { followOutcome } from "../../../src/wire/commands/follow.ts";
import { standbyLevel } from "../../../src/wire/feature-level.ts";
import { encodeMirrored } from "../../../src/wire/standby/mirrored-changes.ts";
import { unknownPosition } from "../../../src/wire/standby/source-position.ts";
import { repetitions } from "../../support/repetitions.ts";
import { eachSeed } from "../../support/seed.ts";
import { Replica } from "../../support/state/replica.ts";
import { randomTransaction } from "./random-transaction.ts";

const keys = ["a", "b", "c", "d", "e"].map(toUtf8);
const leases = ["00000000000000a1", "00000000000000a2"];

/** A replica that follows, with the log that it needs for a restart. */
class Follower extends Replica {
  readonly log = [];
  #number = 0;

  constructor(kind = "kvraft") {
    super();
    this.commit(featureLevelCommand(standbyLevel));
    this.become({ role: "following", other: { kind, clusterId: "00000000000000c1", address: "source:1" } });
  }

  commit(command) {
    this.log.push(command);
    return this.apply(command);
  }

  become(fields, isForced = false) {
    const { role } = this.machine;
    return this.commit(
      roleCommand({ ...role, version: role.version + 1, epoch: role.epoch + 1, ...fields }, isForced),
    );
  }

  commandOf(changes, fields = {}) {
    const writer = new ByteWriter();
    for (const change of changes) encodeMirrored(writer, change);
    const { role, progress } = this.machine;
    const turn = { epoch: role.epoch, after: progress.lastCommand, number: ++this.#number, isFirst: false };
    return followCommand({ ...turn, position: unknownPosition, bytes: writer.view(), ...fields });
  }

  /** Returns the outcome, or the text of a difference. */
  follow(changes, fields = {}) {
    const { payload } = this.commit(this.commandOf(changes, fields));
    return payload[0] === followOutcome.differs ? fromUtf8(payload.subarray(1)) : payload[0];
  }
}

const revision = (number) => ({ kind: "revision", revision: number, wallMs: 0 });
const put = (key, modified, { created = modified, count = 1, ...lifetime } = {}) => ({
  ...{ kind: "put", key: toUtf8(key), ttlMs: 0, isPinned: false },
  record: { value: toUtf8(`${modified}`), created, modified, count, ...lifetime },
});
const deletion = (key) => ({ kind: "delete", key: toUtf8(key) });
const keyCount = ({ machine }) => machine.countKeys(emptyBytes, Infinity).count;

function contentOf({ machine }) {
  const events = Array.from(machine.eventsFrom(2), ({ revision, kind, key }) => ({
    ...{ revision, kind, key: fromUtf8(key) },
    record: machine.getRecordAt(key, revision),
  }));
  const held = Array.from(
    machine.leases.all(),
    ({ id, ttlMs }) => `${id} ${ttlMs} ${[...machine.leases.keysOf(id)]}`,
  );
  const { byName, roles, meta } = machine.users;
  return { events, leases: held.sort(), byName, roles, lastPrincipal: meta.lastPrincipal };
}

function randomCommand(prng, timeMs) {
  const name = prng.pick(["anna", "bert"]);
  if (prng.chance(1, 8)) return expireCommand(timeMs, timeMs, 100);
  if (prng.chance(1, 6))
    return usersCommand(
      prng.pick([
        { type: "add-user", user: name, hash: "" },
        { type: "delete-user", user: name },
        { type: "add-role", role: name },
        { type: "delete-role", role: name },
        { type: "grant-role", user: name, role: name },
      ]),
    );
  const timed = {
    lease: () => prng.pick(leases),
    ttlMs: () => prng.pick([50, 400]),
    atMs: () => timeMs + 100,
  };
  const drawn = {
    key: () => prng.pick(keys),
    value: () => toUtf8(`${prng.int(0, 9)}`),
    number: () => prng.int(0, 3),
    timed,
  };
  return bytesOfCommand({ ...sessionlessTransaction(randomTransaction(prng, drawn, 1)), timeMs });
}

test("a standby has the history, leases and users of its source", () =>
  eachSeed(repetitions(25, 500), (prng) => {
    const [source, standby, late] = [new Replica(), new Follower(), new Follower()];
    source.apply(featureLevelCommand(standbyLevel));
    for (let round = 0, feed; round < 30; round++) {
      for (let left = prng.int(0, 8); left > 0; left--) source.apply(randomCommand(prng, 30 * round));
      let isFirst = feed === undefined;
      feed ??= Object.assign(
        source.machine.openFeed(() => {}),
        { position: { revision: standby.machine.revision } },
      );
      const changes = Array.from(feed.read("first")).filter((change) => change !== undefined);
      const isBroken = prng.chance(1, 5);
      const before = contentOf(standby);
      standby.isCold = prng.chance(1, 2);
      while (changes.length > 0 && prng.chance(1, 2)) {
        const part = changes.splice(0, prng.int(1, changes.length));
        expect(standby.follow(part, { position: undefined, isFirst })).toBe(followOutcome.applied);
        isFirst = false;
        if (prng.chance(1, 3)) standby.flush();
        if (prng.chance(1, 4)) standby.restart(standby.log);
        expect(contentOf(standby)).toEqual(before);
      }
      if (isBroken) {
        feed.close();
        feed = undefined;
        continue;
      }
      const takesState = prng.chance(1, 6) && standby.applied > late.applied;
      if (takesState) {
        standby.flush();
        late.takeStateOf(standby);
      }
      expect(standby.follow(changes, { isFirst })).toBe(followOutcome.applied);
      expect(contentOf(standby)).toEqual(contentOf(source));
      if (!takesState) continue;
      late.apply(standby.log.at(-1));
      expect(late.machine.hash).toBe(standby.machine.hash);
    }
  }));

test("changes that do not continue the state are refused whole", () => {
  const standby = new Follower();
  standby.follow([revision(2), put("a", 2)]);
  const sound = [revision(3), put("b", 3)];
  for (const [changes, text] of [
    [[revision(5), put("a", 5)], "revision 5 came after 3"],
    [[revision(4), put("a", 4, { created: 2, count: 3 })], 'version 3 of "a", and the standby has version 1'],
    [[revision(4), put("c", 4, { created: 2, count: 2 })], "the standby lacks that key"],
    [[revision(4), deletion("b"), revision(5), put("b", 5, { created: 3, count: 2 })], "lacks that key"],
    [[revision(4), put("c", 4), deletion("c")], 'revision 4 has the key "c" twice'],
    [[revision(4), revision(5), put("c", 5)], "revision 4 has changed no key"],
  ]) {
    expect(standby.follow([...sound, ...changes])).toContain(text);
    expect([standby.machine.revision, keyCount(standby)]).toEqual([2, 1]);
  }
});

test("a command of another leader or epoch is not applied", () => {
  const standby = new Follower();
  const [one, other] = [1, 2].map(() =>
    standby.commandOf([revision(2), put("a", 2)], { position: undefined }),
  );
  expect([one, other].map((command) => standby.commit(command).payload[0])).toEqual([1, 0]);
  const late = standby.commandOf([]);
  standby.become({});
  expect(standby.commit(late).payload[0]).toBe(followOutcome.late);
  standby.follow([]);
  expect(standby.machine.revision).toBe(1);
});

test("a revision that takes many turns is never seen in part", () => {
  const standby = new Follower();
  const names = Array.from({ length: 20_000 }, (_, at) => `key ${at}`);
  standby.follow([revision(2), ...names.map((name) => put(name, 2))]);
  standby.follow([revision(3), ...names.slice(0, 9000).map(deletion)], { position: undefined });
  const { machine } = standby;
  const seen = new Set();
  let result = machine.applyCommand(++standby.applied, standby.commandOf(names.slice(9000).map(deletion)));
  for (; result === undefined; result = machine.continueCommand())
    seen.add(
      `${machine.revision} ${[0, 19_999].map((at) => machine.get(toUtf8(names[at])) !== undefined)} ${machine.isWriting}`,
    );
  expect([...seen]).toEqual(["2 true,true false", "2 true,true true"]);
  expect([machine.revision, keyCount(standby)]).toEqual([3, 0]);
});

test("only a primary writes, and lets anything end", () => {
  const standby = new Follower();
  standby.follow([revision(2), put("a", 2, { lease: leases[0] }), put("b", 2, { expires: 5 })]);
  const writes = [
    bytesOfCommand(sessionlessPut(keys[0], keys[0])),
    renewCommand([leases[0]]),
    expireCommand(1e9, 1e9, 9),
  ];
  for (const [role, status] of [
    ["following", "ErrStandby"],
    ["fenced", "ErrFenced"],
  ]) {
    standby.become({ role });
    for (const command of [...writes, usersCommand({ type: "add-role", role: "r" })])
      expect(standby.commit(command).status).toBe(status);
    expect([standby.machine.isAnyDue(2e9), keyCount(standby)]).toEqual([false, 2]);
  }
  standby.become({ role: "primary" });
  standby.commit(expireCommand(1e9 + 59_999, 2e9, 9));
  expect(keyCount(standby)).toBe(1);
  standby.commit(expireCommand(1e9 + 60_000, 2e9, 9));
  expect(keyCount(standby)).toBe(0);
});

test("a lease of etcd lasts until it is renewed here, or etcd is detached", () => {
  const standby = new Follower("etcd");
  standby.follow(leases.map((id) => ({ kind: "lease", id, ttlMs: 1000 })));
  const deadlines = () => leases.map((id) => standby.machine.leases.get(id).deadlineMs);
  standby.become({ role: "primary" });
  standby.commit(renewCommand([leases[0]]));
  expect(deadlines()).toEqual([1000, noDeadlineMs]);
  standby.commit(expireCommand(500, 500, 9));
  standby.become({ other: undefined });
  expect(deadlines()).toEqual([1000, 1500]);
});

test("after a forced promotion and a restart, new events have their own revisions", () => {
  const standby = new Follower();
  standby.follow([revision(2), put("a", 2)]);
  standby.become({ role: "primary" }, true);
  standby.flush();
  standby.restart(standby.log);
  const jumped = 2 + 2 ** 32;
  expect([standby.machine.revision, standby.machine.compactRevision]).toEqual([jumped, jumped]);
  standby.commit(
    transactionCommand({ comparisons: [], ifTrue: [{ type: "delete", key: keys[0] }], ifFalse: [] }),
  );
  expect(Array.from(standby.machine.eventsFrom(jumped + 1), (event) => event.revision)).toEqual([jumped + 1]);
});

test("a feed that reads from the disk waits once for many values", () => {
  const source = new Replica();
  source.apply(featureLevelCommand(standbyLevel));
  for (let at = 0; at < 200; at++) {
    const put = { type: "put", key: toUtf8(`${(at * 37) % 200}`), value: Buffer.alloc(700, at) };
    const transaction = { comparisons: [], ifTrue: [put], ifFalse: [] };
    source.apply(bytesOfCommand({ ...sessionlessTransaction(transaction), timeMs: 0 }));
  }
  source.flush();
  source.workers.settle();
  source.restart([]);
  const feed = Object.assign(
    source.machine.openFeed(() => {}),
    { position: { revision: 1 } },
  );
  const [fetches, values] = [[], []];
  source.tables.fetchLater = (fetch) => fetches.push(fetch) > 0;
  let waits = 0;
  for (const change of feed.read()) {
    if (change === undefined) waits++;
    if (change === undefined) for (const fetch of fetches.splice(0)) fetch();
    if (change?.kind === "put") values.push(change.record.value[0]);
  }
  expect(values).toEqual(Array.from({ length: 200 }, (_, at) => at));
  expect(waits).toBeWithin(1, 30);
});
