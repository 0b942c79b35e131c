/** The shapes of data. All keys begin with `k/`, and all values are text, so that each format of `export` takes them. */
import { expect } from "bun:test";
import type { KVClient } from "../../../../src/client/kv-client.ts";
import { wideLeaseKeysMax } from "../../../../src/wire/state-limits.ts";

export interface Source {
  readonly client: KVClient;
  readonly etcdUrl: string;
  readonly httpUrl: string;
}

export interface Shape {
  /** Writes the data at 1 or 10 times the usual size, and returns the number of its events. */
  fill(source: Source, scale: number): Promise<number>;
  /** The key with the most history, if that is not `k/0000000`. */
  readonly key?: string;
  /** A client hands out only whole revisions, so a watcher of a huge one needs more memory than the servers. */
  readonly watcherMiB?: number;
}

const [kibibyte, mebibyte, dayMs] = [2 ** 10, 2 ** 20, 86_400_000];
const keyOf = (number: number, bytes = 0): string => `k/${`${number}`.padStart(7, "0")}`.padEnd(bytes, "n");
const textOf = (number: number, bytes: number): Buffer => Buffer.alloc(bytes, `v${number}`);
const base64 = (text: string): string => Buffer.from(text).toString("base64");

async function inLanes(count: number, lanes: number, run: (at: number) => Promise<unknown>): Promise<number> {
  let next = 0;
  const lane = async (): Promise<void> => {
    while (next < count) await run(next++);
  };
  await Promise.all(Array.from({ length: lanes }, lane));
  return count;
}

async function putKeys(
  client: KVClient,
  count: number,
  batch: number,
  more = {},
  keyBytes = 0,
): Promise<number> {
  const putOf = (at: number) => ({ type: "put", key: keyOf(at, keyBytes), value: "v", ...more });
  await inLanes(count / batch, 1, (round) =>
    client.batch(Array.from({ length: batch }, (_, at) => putOf(round * batch + at))),
  );
  return count;
}

/** Deletes all but the first `kept` keys in one revision. The call may time out, but the deletion continues. */
async function deleteRest({ client, etcdUrl }: Source, kept: number): Promise<void> {
  const body = JSON.stringify({ key: base64(keyOf(kept)), range_end: base64("k0") });
  await (await fetch(`${etcdUrl}/v3/kv/deleterange`, { method: "POST", body })).text();
  expect(await client.count({ prefix: "k/" })).toBe(kept);
}

export const shapes: Record<string, Shape> = {
  "one hot key of 1 MB": {
    fill: ({ client }, scale) => inLanes(160 * scale, 2, (at) => client.put(keyOf(0), textOf(at, 1e6))),
  },
  "one key with many versions": {
    fill: ({ client }, scale) => inLanes(100_000 * scale, 250, (at) => client.put(keyOf(0), `${at}`)),
  },
  "the largest values": {
    // Each key is overwritten after all others, so that its versions lie in different runs.
    fill: ({ client }, scale) =>
      inLanes(16 * scale, 1, (at) => client.put(keyOf(at % (8 * scale)), textOf(at, 8 * mebibyte))),
  },
  "the longest keys": {
    key: keyOf(0, 64 * kibibyte),
    fill: ({ client }, scale) => putKeys(client, 1_000 * scale, 10, {}, 64 * kibibyte),
  },
  "mostly tombstones": {
    watcherMiB: 2048,
    async fill(source, scale) {
      const count = await putKeys(source.client, 100_000 * scale, 2_000);
      await deleteRest(source, count / 100);
      return 2 * count - count / 100;
    },
  },
  "keys with a TTL": {
    fill: ({ client }, scale) => putKeys(client, 100_000 * scale, 2_000, { ttlMs: dayMs }),
  },
  "one lease with many keys": {
    fill: async ({ client }, scale) =>
      putKeys(client, (wideLeaseKeysMax / 10) * scale, 2_000, {
        lease: await client.leases.grant({ ttlMs: dayMs }),
      }),
  },
  "a full table of idempotency keys": {
    // The table is limited in bytes, so the larger size has smaller results, and about ten times as many.
    async fill({ client, httpUrl }, scale) {
      await client.put(keyOf(0), "first");
      await client.put(keyOf(0), textOf(0, scale === 1 ? 950 : 1));
      const body = `{"then":[{"type":"get","key":"${keyOf(0)}"},{"type":"delete","key":"none"}]}`;
      let [next, isFull] = [0, false];
      await inLanes(32, 32, async () => {
        while (!isFull && next < 200_000) {
          const headers = { "Idempotency-Key": `${next++}` };
          const response = await fetch(`${httpUrl}/v1/txn`, { method: "POST", headers, body });
          const text = await response.text();
          isFull ||= text.includes("ErrKeyLimit");
          if (response.status !== 429) expect(response.status, text).toBe(200);
        }
      });
      expect(isFull).toBe(true);
      return 2;
    },
  },
};
