/**
 * What history costs: the CPU time of a put on a state of level 2 (with events and old values), beside that of a put on a
 * state of level 1 (without). Both run in turn, in one process, with the real store. `PUTS` puts in a round, 9 rounds.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { defaultHistory, defaultLimits } from "../../src/config/defaults.ts";
import { realEnv } from "../../src/env/real-env.ts";
import { stateRetention } from "../../src/kv/history/state-retention.ts";
import { StateMachine } from "../../src/kv/state-machine.ts";
import { Store } from "../../src/leveldb/store.ts";
import type { Bytes } from "../../src/lib/bytes.ts";
import { ByteWriter } from "../../src/lib/codec.ts";
import { compactCommand, encodeCommand, featureLevelCommand } from "../../src/wire/command.ts";
import { nobody } from "../../src/wire/command-head.ts";

const puts = Number(process.env["PUTS"] ?? 100_000);
const rounds = 9;
const keys = 20_000;

function putCommand(key: number): Bytes {
  const writer = new ByteWriter(320);
  const text = new TextEncoder().encode(`key${key}`.padEnd(16, "."));
  const head = { ...nobody, timeMs: 1000, session: undefined };
  encodeCommand(writer, { type: "put", ...head, key: text, value: new Uint8Array(256) });
  return writer.take();
}

const commands = Array.from({ length: keys }, (_, key) => putCommand((key * 7919) % keys));

/** A state in a store with its own worker thread, as a server has it. */
class State {
  readonly store: Store;
  readonly machine: StateMachine;
  #index = 0;

  constructor(directory: string) {
    const options = {
      ...stateRetention,
      createIfMissing: true,
      memtableBytesMax: defaultLimits.memtableBytes,
    };
    this.store = Store.open(realEnv(), directory, options);
    this.machine = new StateMachine(this.store, 0);
  }

  apply(command: Bytes): void {
    this.machine.applyCommand(++this.#index, command);
    if (!this.store.isFull || !this.store.canSeal) return;
    this.machine.save();
    this.store.seal({ index: this.#index, term: 1 });
  }
}

/** Returns the microseconds of CPU time for one put, of all threads. */
async function round(state: State): Promise<number> {
  const before = process.cpuUsage();
  for (let count = 0; count < puts; count++) {
    state.apply(commands[count % keys]!);
    if (count % 1000 === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  state.machine.save();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / puts;
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1]!;
}

const directory = mkdtempSync(join(tmpdir(), "kvraft-bench-"));
const [without, withHistory] = [new State(join(directory, "1")), new State(join(directory, "2"))];
withHistory.apply(featureLevelCommand(2));
const [plain, kept]: [number[], number[]] = [[], []];
for (let at = 0; at < rounds; at++) {
  plain.push(await round(without));
  kept.push(await round(withHistory));
  const { revision } = withHistory.machine;
  if (revision > defaultHistory.revisions)
    withHistory.apply(compactCommand(revision - defaultHistory.revisions, 1000));
}
const [one, other] = [median(plain), median(kept)];
console.log(
  `apply a put: ${one.toFixed(2)} us without history, ${other.toFixed(2)} us with it: ${(other / one).toFixed(2)} times`,
);
without.store.close();
withHistory.store.close();
rmSync(directory, { recursive: true });
