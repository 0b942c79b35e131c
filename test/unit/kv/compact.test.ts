import { expect, test } from "bun:test";
import { metaKey } from "../../../src/kv/keys.ts";
import { readMeta } from "../../../src/kv/meta.ts";
import type { Result } from "../../../src/kv/result.ts";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { toHex, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import { encodeCommand, featureLevelCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import type { LogCommand } from "../../../src/wire/log-command.ts";
import { decodePage } from "../../../src/wire/range-read.ts";
import { MapStore } from "../../support/state/map-store.ts";
import { Replica } from "../../support/state/replica.ts";

const head = { ...nobody, timeMs: 5, session: undefined };

class State {
  store = new MapStore();
  machine = new StateMachine(this.store, 0);
  #index = 0;

  apply(command: LogCommand): Result {
    const writer = new ByteWriter();
    encodeCommand(writer, command);
    return this.machine.applyCommand(++this.#index, writer.take())!;
  }

  put(times: number): void {
    for (let count = 0; count < times; count++)
      this.apply({ type: "put", ...head, key: toUtf8("a"), value: toUtf8("1") });
  }

  rise(): void {
    this.machine.applyCommand(++this.#index, featureLevelCommand(2));
  }

  /** Returns the status and the oldest revision of the result. */
  compact(revision: number): unknown[] {
    const { status, payload } = this.apply({ type: "compact", ...head, revision });
    return [status, new ByteReader(payload).varint()];
  }
}

test("a compaction raises the oldest revision, and one beyond the history is refused and changes nothing", () => {
  const state = new State();
  state.put(3);
  expect(state.machine.compactRevision).toBe(4);
  state.rise();
  state.put(6);
  expect([state.machine.compactRevision, state.machine.revision]).toEqual([4, 10]);
  expect(state.compact(3)).toEqual(["ErrRevision", 4]);
  expect(state.compact(11)).toEqual(["ErrRevision", 4]);
  expect(state.compact(4)).toEqual(["OK", 4]);
  expect(state.compact(7)).toEqual(["OK", 7]);
  expect(state.compact(6)).toEqual(["ErrRevision", 7]);
  expect(state.compact(0)).toEqual(["OK", 10]);
  expect([state.machine.compactRevision, state.machine.revision]).toEqual([10, 10]);
  state.machine.save();
  expect(new StateMachine(state.store, 0).compactRevision).toBe(10);
});

test("at level 1 a key has only its present version, whatever the store still has", () => {
  const replica = new Replica();
  for (const value of ["1", "2", "3"]) {
    const writer = new ByteWriter();
    encodeCommand(writer, { type: "put", ...head, key: toUtf8("a"), value: toUtf8(value) });
    replica.apply(writer.take());
  }
  const page = new ByteWriter();
  const read = { reads: "versions", isReverse: false, revision: 0, limit: 0, bytesMax: 0 } as const;
  const limits = { bytesMax: 1000, hasTime: () => true };
  replica.machine.writePage(page, { ...read, keys: [toUtf8("a")] }, limits);
  const { rows } = decodePage(new ByteReader(page.take()), "versions");
  expect(rows.map(({ record }) => record?.modified)).toEqual([4]);
  replica.db.close();
});

test("at level 1 the stored state is that of version 0.2.0, and has no events", () => {
  const state = new State();
  state.put(3);
  state.machine.save();
  // Format 5, level 1, revision 4, lease time 5, wall time 5, no floor of sessions, and the hash.
  expect(toHex(state.store.get(metaKey)!).slice(0, -8)).toBe("05010004050500");
  expect(state.store.dump().split("\n")).toHaveLength(2);
  expect(readMeta(state.store)).toMatchObject({ revision: 4, compactRevision: 4 });
  state.rise();
  state.put(1);
  state.machine.save();
  expect(state.store.dump().split("\n")).toHaveLength(3);
  expect(readMeta(state.store)).toMatchObject({
    level: 2,
    revision: 5,
    compactRevision: 4,
    historyBytes: 26,
  });
});
