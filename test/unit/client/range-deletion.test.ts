import { expect, test } from "bun:test";
import type { BatchChange, KVClient, KVError } from "kvraft";
import { method } from "../../../src/rpc/method.ts";
import { inCluster } from "./served-state.ts";

async function fill(client: KVClient, count: number, keyBytes = 8): Promise<void> {
  const perBatch = 5000;
  for (let first = 0; first < count; first += perBatch)
    await client.batch(
      Array.from({ length: Math.min(perBatch, count - first) }, (_, at): BatchChange => {
        return { type: "put", key: `k${first + at}`.padEnd(keyBytes, "."), value: "" };
      }),
    );
}

test("a small range is deleted in one transaction, and other keys stay", () =>
  inCluster(async (client, cluster) => {
    await client.batch(["a", "b1", "b2", "c"].map((key) => ({ type: "put", key, value: "" })));
    const before = cluster.servers[0]!.requests.length;
    expect(await client.deleteRange({ prefix: "b" })).toBe(2);
    expect(cluster.servers[0]!.requests.length - before).toBe(1);
    expect(await client.deleteRange({ prefix: "b" })).toBe(0);
    expect(await client.deleteRange({ start: "b", end: "a" })).toBe(0);
    expect(await client.count()).toBe(2);
  }));

test("a range with too many keys for one transaction is deleted in slices", () =>
  inCluster(async (client, cluster, state) => {
    state.pageRows = 2000;
    await client.put("other", "1");
    await fill(client, 11_000);
    const before = cluster.servers[0]!.requests.length;
    expect(await client.deleteRange({ prefix: "k" }, { timeoutMs: 60_000 })).toBe(11_000);
    const requests = cluster.servers[0]!.requests.slice(before);
    expect(requests.filter((request) => request.command !== undefined).length).toBe(4);
    expect(await client.count()).toBe(1);
  }));

test("when a slice fails after others were deleted, the outcome is unknown, and the error tells how many are gone", () =>
  inCluster(async (client, cluster, state) => {
    state.pageRows = 6000;
    await fill(client, 12_000);
    let slices = 0;
    cluster.servers[0]!.handle = (request) => {
      if (request.method === method.propose && ++slices === 3) request.refuse("ErrTooLarge");
      else state.answer(request);
    };
    const error = (await client.deleteRange({ prefix: "k" }).catch((reason: unknown) => reason)) as KVError;
    expect([error.outcome, error.code]).toEqual(["unknown", "ErrTooLarge"]);
    expect(error.message).toContain(
      "5000 keys of the range were deleted, and then the call failed; repeat it",
    );
    cluster.servers[0]!.handle = (request) => state.answer(request);
    expect(await client.deleteRange({ prefix: "k" })).toBe(7000);
  }));
