import { expect, test } from "bun:test";
import { defaultLimits } from "../../../src/config/defaults.ts";
import { resizedLimits } from "../../../src/config/memory-defaults.ts";
import { World } from "./world.ts";

const mebibyte = 2 ** 20;

test("default limits follow the memory down and up again, and a value that was set stays", () => {
  const limits = { ...defaultLimits, uncommittedBytes: 20 * mebibyte };
  const small = resizedLimits({ limits }, 2048 * mebibyte, 256 * mebibyte);
  expect(small).toMatchObject({ memtableBytes: 8 * mebibyte, uncommittedBytes: 20 * mebibyte });
  expect(resizedLimits({ limits: small }, 256 * mebibyte, 2048 * mebibyte)).toEqual(limits);
});

test("MemoryLow holds while the use stays near the present limit, and not for a moment of garbage", async () => {
  const world = new World(1);
  const [machine] = world.machines;
  let [limit, used] = [2048, 220];
  machine.memory = { limitBytes: () => limit * mebibyte, usedBytes: () => used * mebibyte };
  const server = machine.start();
  const messages = () =>
    server.monitor.health.conditions().flatMap(({ code, message }) => (code === "MemoryLow" ? message : []));
  await world.run(11_000);
  expect(messages()).toEqual([]);
  limit = 256;
  await world.run(1_000);
  expect(messages()).toEqual(["The server uses 220.0MiB of its 256.0MiB of memory"]);
  expect(machine.lines.join("\n")).toContain("The memory limit has changed from 2.0GiB to 256.0MiB");
  used = 100;
  await world.run(1_000);
  used = 250;
  await world.run(3_000);
  expect(messages()).toEqual([]);
  await world.stop();
});
