import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { cpSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { Prng } from "../../../src/env/prng.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { killDuringPut } from "../interrupted-put.ts";
import { awaitRecordedBatch, batchHeaderBytes, readSegments } from "../log-files.ts";

// The tests corrupt the Raft log of a single node. After kill -9, as after a power cut, the log has more entries than the
// store.

const seed = Number(process.env["SEED"] ?? 20_260_722);

/** A node that was killed. Its log has several segments and batches. Each test starts from the same copy of its directory. */
let cluster: Cluster;
let pristine: string;
/** The keys in the order of their writes. The log has one batch for each key. */
const keys = Array.from({ length: 12 }, (_, number) => `key ${number}`);

beforeAll(async () => {
  // The elections are fast, because the tests start the node many times.
  const timings = { heartbeat: "10ms", electionMin: "50ms", electionMax: "100ms" };
  cluster = await Cluster.start({ nodes: 1, timings });
  const client = cluster.client();
  for (const [place, key] of keys.entries()) {
    // Each restart begins a new segment.
    if (place % 4 === 3) {
      await cluster.kill9(0);
      cluster.restart(0);
      await cluster.awaitLeader();
    }
    const value = `value of ${key} ${"x".repeat(200)}`;
    await (key === keys.at(-1) ? killDuringPut(cluster, key, value) : client.put(key, value));
  }
  pristine = `${temporaryDirectory()}/data`;
  cpSync(cluster.dataDir(0), pristine, { recursive: true });
});

afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

async function restore(): Promise<void> {
  await cluster.kill9(0);
  rmSync(cluster.dataDir(0), { recursive: true });
  cpSync(pristine, cluster.dataDir(0), { recursive: true });
}

function flipBit(path: string, offset: number, bit: number): void {
  const bytes = readFileSync(path);
  bytes[offset] = bytes[offset]! ^ (1 << bit);
  writeFileSync(path, bytes);
}

/** Starts the node, waits for `run`, and returns the log lines of this start. */
async function saidAtStart(run: () => Promise<void>): Promise<string> {
  const before = cluster.logOf(0).length;
  cluster.restart(0);
  await run();
  return cluster.logOf(0).slice(before);
}

describe("a server starts when the end of its log is torn, and logs what it has cut off", () => {
  const last = () => readSegments(pristine).at(-1)!;
  const inLastBatch = (name: string, damage: (path: string, offset: number, bytes: number) => void) =>
    test(name, async () => {
      await restore();
      const { batches, name: file } = last();
      const batch = batches.at(-1)!;
      expect(batches.length).toBeGreaterThan(1);
      damage(`${cluster.dataDir(0)}/log/${file}`, batch.offset, batchHeaderBytes + batch.payloadBytes);
      const said = await saidAtStart(() => cluster.awaitLeader().then(() => {}));
      expect(said).toContain("Cut a torn write off the Raft log");
      expect(said).toContain(`${file}" at byte ${batch.offset}`);
      expect(said).toContain(`of batch ${batch.number}`);
      const client = cluster.client();
      // Only the last put is missing.
      for (const key of keys.slice(0, -1)) expect(await client.get(key)).toStartWith(`value of ${key}`);
      expect(await client.get(keys.at(-1)!)).toBeUndefined();
      await client.put("after", "the cut");
      await cluster.kill9(0);
      // The next start has nothing to cut off.
      const saidThen = await saidAtStart(() => cluster.awaitLeader().then(() => {}));
      expect(saidThen).not.toContain("Cut a torn write");
      expect(await client.get("after")).toBe("the cut");
      await client.close();
      await cluster.kill9(0);
    }, 20_000);
  inLastBatch("one byte is missing at the end", (path, offset, bytes) =>
    truncateSync(path, offset + bytes - 1),
  );
  inLastBatch("only its first byte was written", (path, offset) => truncateSync(path, offset + 1));
  inLastBatch("only half of its header was written", (path, offset) => truncateSync(path, offset + 16));
  inLastBatch("its payload is zeros", (path, offset, bytes) => {
    const content = readFileSync(path);
    content.fill(0, offset + batchHeaderBytes, offset + bytes);
    writeFileSync(path, content);
  });
  inLastBatch("its header is zeros", (path, offset) => {
    const content = readFileSync(path);
    content.fill(0, offset, offset + batchHeaderBytes);
    writeFileSync(path, content);
  });
  inLastBatch("a bit of its payload is flipped", (path, offset) => flipBit(path, offset + 40, 3));
  inLastBatch("a bit of its length is flipped", (path, offset) => flipBit(path, offset + 16, 1));
});

test("a server refuses to start when its log lacks entries that its store holds", async () => {
  await restore();
  let offset = 0;
  const said = await saidAtStart(async () => {
    await cluster.awaitLeader();
    // A stop does not record the last batch while another write of `admitted` is under way.
    offset = (await awaitRecordedBatch(cluster.dataDir(0))).offset;
    expect(await cluster.stop(0)).toBe(0);
  });
  expect(said).toContain("stopping: SIGTERM");
  const segment = readSegments(cluster.dataDir(0)).at(-1)!;
  // This tears the first entry of the new leader, which the store already holds.
  truncateSync(segment.path, offset + 10);
  expect(segment.batches.length).toBeGreaterThan(1);
  const refusal = await saidAtStart(async () => expect(await cluster.servers[0]!.ended()).toBe(2));
  expect(refusal).toMatch(
    /Cannot use the Raft log: ".*\/log" was reverted .* or has lost its end.* replace this node: /,
  );
  expect(refusal).not.toContain("Cut a torn write");
});

describe("a server refuses to start after a flipped bit before the last batch, and names the file and the offset", () => {
  const refuses = async (path: string, offset: number, bit: number, pattern: RegExp) => {
    await restore();
    flipBit(path, offset, bit);
    const damaged = readFileSync(path);
    const tale = `seed ${seed}: bit ${bit} of byte ${offset} of ${path}`;
    const before = cluster.logOf(0).length;
    cluster.restart(0);
    expect(await cluster.servers[0]!.ended(), tale).toBe(2);
    const said = cluster.logOf(0).slice(before);
    expect(said, tale).toMatch(pattern);
    expect(said, tale).toContain(path);
    // The server has not changed the corrupt file.
    expect(readFileSync(path).equals(damaged), tale).toBe(true);
  };

  test("in the headers of segments", async () => {
    const prng = new Prng(seed);
    // From src/raftlog/segment.ts: magic, ids, batches, link, indexes, terms, vote, commit, zeros, checksum.
    const fields = [0, 3, 8, 15, 16, 23, 24, 32, 40, 44, 52, 60, 68, 69, 77, 500, 4091, 4092, 4095];
    const segments = readSegments(pristine);
    expect(segments.length).toBeGreaterThan(2);
    for (const offset of fields) {
      const segment = segments[prng.int(0, segments.length - 1)]!;
      const path = `${cluster.dataDir(0)}/log/${segment.name}`;
      await refuses(path, offset, prng.int(0, 7), /is corrupt at byte 0: /);
    }
    // The server checks the format before the checksum, because a later format may have its checksum at another place.
    const path = `${cluster.dataDir(0)}/log/${segments[1]!.name}`;
    for (const offset of [4, 6]) await refuses(path, offset, 2, /is of format \d+ of Raft group \d+, /);
  });

  test("in the batches", async () => {
    const prng = new Prng(seed);
    const batches = readSegments(pristine).flatMap(({ name, batches }) =>
      batches.map((batch) => ({ ...batch, name })),
    );
    batches.pop();
    expect(batches.length).toBeGreaterThan(12);
    const places: { batch: (typeof batches)[number]; within: number }[] = [];
    // These offsets hit every field of a header: magic, format, flags, number, length, link, and both checksums.
    for (const within of [0, 3, 4, 6, 8, 15, 16, 17, 18, 19, 20, 24, 28, 31])
      places.push({ batch: batches[prng.int(0, batches.length - 1)]!, within });
    for (const batch of batches)
      places.push({ batch, within: batchHeaderBytes + prng.int(0, batch.payloadBytes - 1) });
    for (const { batch, within } of places) {
      const path = `${cluster.dataDir(0)}/log/${batch.name}`;
      const pattern = new RegExp(`is corrupt at byte ${batch.offset}: expected batch ${batch.number}`);
      await refuses(path, batch.offset + within, prng.int(0, 7), pattern);
    }
  });
});
