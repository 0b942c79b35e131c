// Goal: with the real disk and the real worker, the end of a process loses no acknowledged write.
import { afterAll, expect, test } from "bun:test";
import { ClassicLevel } from "classic-level";
import { MemoryLevel } from "memory-level";
import { KvraftLevel } from "../../../../src/leveldb/embedded/kvraft-level.ts";
import { cleanUp, temporaryDirectory, track } from "../../../support/processes/processes.ts";
import { canMount, mountTmpfs, resizeTmpfs } from "../../../support/processes/tmpfs.ts";
import { eachSeedLater } from "../../../support/seed.ts";
import { entriesAfter, operationsOf } from "./numbered-writes.ts";

afterAll(cleanUp);

/** Runs writer-main.ts, and kills it when it has acknowledged the write `killAt`. */
async function runWriter(directory: string, { writes = 20_000, bufferBytes = 65_536, killAt = Infinity }) {
  const command = [
    process.execPath,
    `${import.meta.dir}/writer-main.ts`,
    directory,
    `${writes}`,
    `${bufferBytes}`,
  ];
  const child = track(Bun.spawn(command, { stdout: "pipe", stderr: "pipe" }));
  let tail = "";
  let acknowledged = 0;
  for await (const chunk of child.stdout) {
    tail = (tail + Buffer.from(chunk).toString()).slice(-40);
    acknowledged = Number(tail.split("\n").at(-2) ?? 0);
    if (acknowledged >= killAt) child.kill("SIGKILL");
  }
  return { acknowledged, status: await child.exited, errors: await child.stderr.text() };
}

async function entriesIn(directory: string): Promise<[string, string][]> {
  await using database = new KvraftLevel(directory, { createIfMissing: false });
  return await database.iterator().all();
}

test("after each kill -9 the database equals twins that got all acknowledged writes, or one more", () =>
  eachSeedLater(1, async (prng) => {
    const directory = temporaryDirectory();
    await using classic = new ClassicLevel(temporaryDirectory());
    await using memory = new MemoryLevel();
    let written = 0;
    for (let kill = 0; kill < 5; kill++) {
      const { acknowledged, errors } = await runWriter(directory, { killAt: written + prng.int(1, 1000) });
      expect(errors).toBe("");
      const entries = await entriesIn(directory);
      const last = Number(new Map(entries).get("last"));
      expect([acknowledged, acknowledged + 1]).toContain(last);
      const operations = Array.from({ length: last - written }, (_, at) =>
        operationsOf(written + at + 1),
      ).flat();
      written = last;
      await Promise.all([classic.batch(operations), memory.batch(operations)]);
      expect(entries).toEqual(await classic.iterator().all());
      expect(entries).toEqual(await memory.iterator().all());
    }
  }));

test("a program that has a worker and does not close its database ends, and keeps its writes", async () => {
  const directory = temporaryDirectory();
  expect(await runWriter(directory, { writes: 1000 })).toEqual({ acknowledged: 1000, status: 0, errors: "" });
  expect(await entriesIn(directory)).toEqual(entriesAfter(Array(1000).fill("")));
});

test.if(canMount)("a full disk refuses writes, allows reads, and loses nothing", async () => {
  const directory = mountTmpfs("512k")!;
  const { acknowledged, status, errors } = await runWriter(directory, { bufferBytes: 1 << 24 });
  expect([status, errors]).toEqual([0, `LEVEL_IO_ERROR NO_SPACE ${acknowledged}\n`]);
  expect(resizeTmpfs(directory, "16m")).toBe(true);
  expect(await entriesIn(directory)).toEqual(entriesAfter(Array(acknowledged).fill("")));
});
