import { expect, test } from "bun:test";
import type { Prng } from "../../../src/env/prng.ts";
import { userKey } from "../../../src/kv/keys.ts";
import { type Bytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { compactCommand, encodeCommand, featureLevelCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import type { LogCommand } from "../../../src/wire/log-command.ts";
import type { TxnOperation } from "../../../src/wire/transaction/transaction.ts";
import { eachSeed } from "../../support/seed.ts";
import { Replica } from "../../support/state/replica.ts";

// Goal: the events name each changed key once, at the right revision and in the order of the changes. Old values can be
// read from the oldest revision on. Both stay so after restarts and state transfers. Method: random writes on two replicas with the real store, and a list as the model.
// Some transactions change so many long keys that their events need several rows.

interface Change {
  readonly key: string;
  /** Undefined to delete the key. */
  readonly value: string | undefined;
}

/** A database whose events are a list of texts, one for each revision. */
class Model {
  readonly keys = new Map<string, string>();
  readonly events: string[] = [];
  /** The keys with their values after each revision. */
  readonly states: ReadonlyMap<string, string>[] = [new Map(), new Map()];
  revision = 1;
  firstRevision = Number.POSITIVE_INFINITY;

  apply(changes: readonly Change[]): void {
    const before = new Map(this.keys);
    const touched = new Set<string>();
    for (const { key, value } of changes) {
      if (value === undefined && !this.keys.has(key)) continue;
      touched.delete(key);
      touched.add(key);
      if (value === undefined) this.keys.delete(key);
      else this.keys.set(key, value);
    }
    const events = [...touched]
      .filter((key) => before.has(key) || this.keys.has(key))
      .map((key) => `${this.keys.has(key) ? "put" : "delete"} ${key}`);
    if (events.length === 0) return;
    this.revision++;
    this.states.push(new Map(this.keys));
    if (this.revision >= this.firstRevision) this.events.push(`${this.revision}: ${events.join(", ")}`);
  }

  eventsFrom(revision: number): readonly string[] {
    return this.events.slice(revision - this.firstRevision);
  }
}

function encoded(command: LogCommand): Bytes {
  const writer = new ByteWriter();
  encodeCommand(writer, command);
  return writer.take();
}

function drawChanges(prng: Prng): readonly Change[] {
  const isLarge = prng.chance(1, 40);
  const name = () => (isLarge ? `${prng.int(1, 100)}`.padStart(1000, "long.") : `key${prng.int(1, 12)}`);
  const count = isLarge ? prng.int(50, 130) : prng.chance(1, 3) ? prng.int(1, 6) : 1;
  return Array.from({ length: count }, () => ({
    key: name(),
    value: prng.chance(1, 3) ? undefined : `${prng.int(0, 99)}`,
  }));
}

function commandOf(changes: readonly Change[], timeMs: number, prng: Prng): Bytes {
  const head = { ...nobody, timeMs, session: undefined };
  const [first] = changes as [Change];
  const key = toUtf8(first.key);
  if (changes.length === 1 && prng.chance(1, 2)) {
    if (first.value === undefined) return encoded({ type: "delete", ...head, key });
    return encoded({ type: "put", ...head, key, value: toUtf8(first.value) });
  }
  const operations = changes.map(({ key, value }): TxnOperation => {
    const plain = { key: toUtf8(key), returnsPrevious: false };
    return value === undefined
      ? { type: "delete", ...plain }
      : { type: "put", ...plain, value: toUtf8(value) };
  });
  const branches = { comparisons: [], ifTrue: operations, ifFalse: [] };
  return encoded({
    type: "transaction",
    ...head,
    transaction: { ...branches, continuesAfterFailure: false },
  });
}

/** Returns the events of a replica in the form of the model's. */
function eventsOf(replica: Replica, from: number): string[] {
  const revisions: string[] = [];
  let events: string[] = [];
  for (const { revision, kind, key, isLast } of replica.machine.eventsFrom(from)) {
    events.push(`${kind} ${fromUtf8(key)}`);
    if (!isLast) continue;
    revisions.push(`${revision}: ${events.join(", ")}`);
    events = [];
  }
  expect(events).toEqual([]);
  return revisions;
}

/** Compares the values of some keys at an old revision. */
function checkOldValues(model: Model, replica: Replica, revision: number): void {
  for (let at = 1; at <= 12; at++) {
    const value = replica.db.get(userKey(toUtf8(`key${at}`)), { sequence: revision });
    expect(value && fromUtf8(value)).toBe(model.states[revision]!.get(`key${at}`));
  }
}

test("the events are those of a simple list, also after restarts and state transfers", () => {
  eachSeed(5, (prng) => {
    const model = new Model();
    const [steady, restarting] = [new Replica(), new Replica()];
    const log: Bytes[] = [];
    const apply = (data: Bytes) => {
      log.push(data);
      const { status, revision } = steady.apply(data);
      expect(restarting.apply(data)).toMatchObject({ status, revision });
      expect(revision).toBe(model.revision);
    };
    const risesAt = prng.int(0, 30);
    for (let step = 0; step < 250; step++) {
      if (step === risesAt) {
        model.firstRevision = model.revision + 1;
        apply(featureLevelCommand(2));
      }
      const changes = drawChanges(prng);
      const data = commandOf(changes, 1_000_000 + step, prng);
      model.apply(changes);
      apply(data);
      if (step > risesAt && prng.chance(1, 50)) {
        const revision = prng.int(steady.machine.compactRevision, model.revision);
        apply(compactCommand(revision, 0));
        while (model.firstRevision <= revision) {
          model.firstRevision++;
          model.events.shift();
        }
      }
      if (prng.chance(1, 60)) steady.flush();
      if (prng.chance(1, 20)) restarting.flush();
      if (prng.chance(1, 30)) restarting.restart(log);
      if (step < risesAt || !prng.chance(1, 10)) continue;
      const from = prng.int(model.firstRevision, model.revision + 1);
      const { compactRevision } = steady.machine;
      for (const replica of [steady, restarting]) {
        expect(replica.machine.compactRevision).toBe(compactRevision);
        checkOldValues(model, replica, compactRevision);
        checkOldValues(model, replica, prng.int(compactRevision, model.revision));
      }
      for (const replica of [steady, restarting])
        expect(eventsOf(replica, from)).toEqual([...model.eventsFrom(from)]);
    }
    steady.flush();
    const late = new Replica();
    late.takeStateOf(steady);
    const changes = [{ key: "last", value: "1" }];
    const data = commandOf(changes, 2_000_000, prng);
    model.apply(changes);
    apply(data);
    late.apply(data);
    for (const replica of [steady, restarting, late]) {
      expect(eventsOf(replica, model.firstRevision)).toEqual([...model.events]);
      for (let revision = model.firstRevision - 1; revision <= model.revision; revision += 7)
        checkOldValues(model, replica, revision);
      replica.db.close();
    }
  });
});
