import { afterAll, beforeAll, expect, test } from "bun:test";
import { hostname } from "node:os";
import { inspect } from "node:util";
import { compare, type KVClient, makeKVClient, operations } from "../../../src/client/kv-client.ts";
import { RealCluster } from "./real-cluster.ts";

const cluster = new RealCluster();
let client: KVClient;

beforeAll(async () => {
  await cluster.startAll();
  client = makeKVClient(
    cluster.addresses.map(({ host, port }) => `${host}:${port}`),
    { timeoutMs: 60_000 },
  );
});
afterAll(async () => {
  await client.close();
  await cluster.end();
});

test("every record has keyText and valueText, and logs as text", async () => {
  await client.put("Müller", "old");
  const revision = await client.put("Müller", "süß");
  const { results } = await client
    .transaction()
    .if(compare.exists("Müller"), compare.missing("Meier"))
    .then(operations.get("Müller"), operations.put("Müller", "süß", { returnsPrevious: true }));
  const records = [
    ...results,
    await client.getRecord("Müller"),
    await client.getRecord("Müller", { revision }),
    ...(await client.getMany(["Müller"])),
    ...(await client.scan({ prefix: "M" }).toArray()),
    ...(await client.versions("Müller", { limit: 1 }).toArray()),
  ];
  for await (const { events } of client.watch({ key: "Müller", from: revision })) {
    records.push(events[0]);
    break;
  }
  expect(records.map(({ keyText, valueText }) => `${keyText} ${valueText}`)).toEqual(
    Array(8).fill("Müller süß"),
  );
  for (const record of records) expect(inspect(record)).toMatch(/keyText: 'Müller',\s+valueText: 'süß'/);
  expect(Object.keys(records[2])).toEqual(["value", "created", "modified", "count"]);
  await client.put("bytes", Uint8Array.of(255));
  expect(inspect(await client.getRecord("bytes"))).toMatch(/value: Uint8Array\(1\) \[ 255 \]/);
});

test("putJson and getJson keep a value, and refuse what JSON would lose", async () => {
  for (const value of [{ a: [1, "ü"] }, null, "text", 0]) {
    await client.putJson("json", value);
    expect(await client.getJson("json")).toEqual(value);
  }
  expect(await client.getJson("no json")).toBeUndefined();
  for (const value of [undefined, () => {}, 1n, { a: new Map() }, Promise.resolve(1)])
    await expect(client.putJson("json", value)).rejects.toThrow(TypeError);
  for (const value of ["{", "", Uint8Array.of(34, 255, 34)]) {
    await client.put("json", value);
    await expect(client.getJson("json")).rejects.toMatchObject({ code: "NotJson" });
  }
});

test("the key of a lock names its holder, and that of an election keeps its value", async () => {
  await client.lock("report");
  expect((await client.leaderOf("report"))?.valueText).toBe(
    JSON.stringify({ host: hostname(), pid: process.pid }),
  );
  await client.elect("chief", "");
  expect((await client.leaderOf("chief"))?.valueText).toBe("");
});
