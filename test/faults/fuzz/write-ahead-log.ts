/** The log of the embedded database. A corrupt log must be refused, or give the writes up to some number. */
import { logFilesIn, writeRecord } from "../../../src/leveldb/embedded/log-record.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { directory, entriesOf, Machine } from "../../unit/leveldb/embedded/machine.ts";
import { batchOf, entriesAfter } from "../../unit/leveldb/embedded/numbered-writes.ts";
import { ensure, ensureEqual, type FuzzTarget } from "./fuzzer.ts";
import { mutate } from "./mutate.ts";

export const writeAheadLogTarget: FuzzTarget = {
  name: "write-ahead-log",
  run(prng, note) {
    const machine = new Machine(prng.u32());
    const database = machine.open();
    for (let number = 1; number <= 5; number++) database.write(batchOf(number), { sync: prng.chance(1, 4) });
    machine.crash("kept");
    const { path, salt } = prng.pick(logFilesIn(machine.env.disk, directory));
    // A forged record has right checksums, so the reader decodes its payload.
    const isForged = prng.chance(1, 3);
    const writer = new ByteWriter();
    if (isForged)
      writeRecord(writer, { sequence: 1, synced: 0, payload: mutate(prng, batchOf(1).encoded()) }, salt);
    else writer.raw(mutate(prng, machine.env.disk.read(path)!));
    note(writer.view());
    machine.disk.load(new Map([[path, writer.view()]]));
    try {
      const entries = entriesOf(machine.open());
      if (isForged) return;
      const last = Number(new Map(entries).get("last") ?? 0);
      ensureEqual(entries, entriesAfter(Array(last).fill("")), "a corrupt log loses only its last writes");
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      ensure(error.code === "CORRUPTION", `a log is refused as ${error.code}`);
      ensure(machine.logPaths.includes(path), "a log that is refused is kept");
    }
  },
};
