// One real server runs for all test files, and each test gets a namespace of its own. Code that takes a `KeySpace`
// works with a client and with a namespace. The command `kvraft` must be on the PATH.
//
// Vitest's fake timers affect neither the client nor the servers, so timeouts and TTLs still run on the real clock.
import { randomUUID } from "node:crypto";
import { type KeySpace, makeKVClientFromEnv } from "kvraft-client";
import { test as base, expect, onTestFinished, vi } from "vitest";

const test = base.extend<{ kv: KeySpace }>({
  kv: async ({}, use) => {
    const client = makeKVClientFromEnv();
    await use(client.namespace(`${randomUUID()}/`));
    await client.close();
  },
});

// The code under test.
const countVisit = (kv: KeySpace) => kv.increment(`visits/${new Date().toISOString().slice(0, 10)}`);

test("each day has its own count", async ({ kv }) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  await countVisit(kv);
  expect(await countVisit(kv)).toBe(2n);
  vi.advanceTimersByTime(24 * 3600 * 1000);
  expect(await countVisit(kv)).toBe(1n);
});
