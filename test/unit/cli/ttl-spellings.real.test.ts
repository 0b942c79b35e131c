import { expect, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { parseParameters } from "../../../src/protocols/http/api/parameters.ts";
import { World } from "./world.ts";

async function statusOf(transaction: string): Promise<number> {
  const world = new World();
  world.input = [toUtf8(transaction)];
  return (await world.run("txn")).status;
}

test.each([
  ["1w", 604_800_000],
  ["5min", 300_000],
  ["1h 30m", 5_400_000],
  ["2 Days", 172_800_000],
  ["10", undefined],
  ["1M", undefined],
  ["1ms", undefined],
  ["3 moons", undefined],
])("the TTL %j means the same in txn, in a JSON transaction and in a URL", async (ttl, ms) => {
  const status = ms === undefined ? 2 : 0;
  expect(await statusOf(`put a 1 --ttl "${ttl}"\n`)).toBe(status);
  expect(await statusOf(`{"then":[{"type":"put","key":"a","value":"1","ttl":"${ttl}"}]}`)).toBe(status);
  const inUrl = () => parseParameters({}, `ttl=${encodeURIComponent(ttl)}`, ["ttl"]).ttl;
  if (ms === undefined) expect(inUrl).toThrow("10ms to 10 years");
  else expect(inUrl()).toBe(ms);
});
