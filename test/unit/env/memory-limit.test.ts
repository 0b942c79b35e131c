import { afterAll, expect, test } from "bun:test";
import { cgroupLimitReader } from "../../../src/env/memory-limit.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

afterAll(cleanUp);

async function limitWith(groups, root, kind, files) {
  const directory = temporaryDirectory();
  await Bun.write(`${directory}/cgroup`, `${groups}\n`);
  await Bun.write(
    `${directory}/mountinfo`,
    `40 36 0:36 ${root} ${directory}/a\\040b rw shared:9 - ${kind}\n`,
  );
  for (const [path, text] of Object.entries(files)) await Bun.write(`${directory}/a b/${path}`, `${text}\n`);
  return cgroupLimitReader(directory)();
}

test.each([
  ["no limit", "/", "/a", { "a/memory.max": "max", "b/memory.max": 5 }, Infinity],
  ["a container", "/", "/", { "memory.max": 7 }, 7],
  ["a slice", "/", "/a/b:c/d", { "a/memory.max": 9, "a/b:c/memory.max": 7, "a/b:c/d/memory.max": "max" }, 7],
  ["MemoryHigh", "/", "/a", { "a/memory.max": 9, "a/memory.high": 7 }, 7],
  ["the mount of another cgroup", "/b", "/a", { "memory.max": 7 }, Infinity],
])("cgroup v2: %s", async (_, root, path, files, bytes) => {
  expect(await limitWith(`0::${path}`, root, "cgroup2 cgroup2 rw", files)).toBe(bytes);
});

test("cgroup v1 beside v2: a unit in a container", async () => {
  const files = { "unit/memory.stat": "rss 1\nhierarchical_memory_limit 7" };
  const groups = "5:cpu:/\n4:memory:/docker/1/unit\n0::/";
  expect(await limitWith(groups, "/docker/1", "cgroup cgroup rw,memory", files)).toBe(7);
});

test("without /proc there is no limit", () => {
  expect(cgroupLimitReader(temporaryDirectory())()).toBe(Infinity);
});
