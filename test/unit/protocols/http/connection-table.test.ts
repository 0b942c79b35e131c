import { expect, test } from "bun:test";
import { ConnectionTable } from "../../../../src/protocols/http1/connection-table.ts";

/** Adds connections with this use until one is refused. Returns their number and the problem. */
function fill(table, use) {
  for (let count = 0; ; count++) {
    table.add(`${use} ${count}`);
    const problem = table.use(`${use} ${count}`, use);
    if (problem !== undefined) return [count, problem];
  }
}

test.each([
  [8, 1],
  [100, 7],
  [5000, 64],
])("of %d connections, %d are kept for short calls, and as many for probes", (most, reserve) => {
  const table = new ConnectionTable(() => most, Infinity);
  expect(fill(table, "stream")[0]).toBe(most - 2 * reserve);
  expect(fill(table, "call")[0]).toBe(reserve);
  expect(table.neededCount).toBe(most);
  expect(table.use("stream 0", "stream")).toBeUndefined();
  expect(table.use("call 0", "stream")).toContain("have open calls");
  expect(table.use(table.spare, "request")).toBeUndefined();
});

test("a stream is refused before the memory for clients would cut others", () => {
  expect(fill(new ConnectionTable(() => 5000, 2 ** 20), "stream")).toEqual([
    128,
    expect.stringContaining("limits.clientBytes"),
  ]);
});

test("old idle connections give way first, then unfinished requests, and calls never", () => {
  const table = new ConnectionTable(() => 8, Infinity);
  for (const name of ["stream", "call", "request", "old", "new"]) table.add(name);
  for (const use of ["stream", "call", "request"]) table.use(use, use);
  for (const name of ["old", "request", "new", undefined]) {
    expect(table.spare).toBe(name);
    table.delete(name);
  }
});
