import { expect, test } from "bun:test";
import { defaultLimits } from "../../../src/config/defaults.ts";
import { resizedLimits } from "../../../src/config/memory-defaults.ts";
import { LeaseTable } from "../../../src/kv/lease/lease-table.ts";
import { World } from "../../support/simulated/world.ts";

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

test("when leased keys have used up their memory, health and the log say so, and locks go on", async () => {
  const world = new World(1);
  const [machine] = world.machines;
  machine.memory = { limitBytes: () => 256 * mebibyte, usedBytes: () => 0 };
  const server = machine.start();
  const client = world.client();
  const errors = () => server.monitor.health.conditions().filter(({ severity }) => severity === "error");
  const lease = await world.wait(client.leases.grant({ ttlMs: 600_000 }));
  for (let number = 10; number < 20; number++) await world.wait(client.put(`event/${number}`, "", { lease }));
  // Real keys of this size are attached in test/e2e/outside/memory-limits.test.ts.
  const real = Object.getOwnPropertyDescriptor(LeaseTable.prototype, "attachedBytes");
  Object.defineProperty(LeaseTable.prototype, "attachedBytes", { get: () => 64 * mebibyte - 300 });
  try {
    for (const key of ["event/2", "event/3"])
      expect(await world.rejectionOf(client.put(key, "", { lease }))).toMatchObject({ code: "ErrTooLarge" });
    expect(errors()).toMatchObject([{ code: "LeaseMemoryFull" }]);
    expect(machine.warnings.filter((line) => line.includes("may take 64.0MiB"))).toHaveLength(1);
    const lock = await world.wait(client.lock("job"));
    await world.wait(lock.release());
  } finally {
    Object.defineProperty(LeaseTable.prototype, "attachedBytes", real);
  }
  await world.run(1000);
  expect(errors()).toEqual([]);
  await world.wait(client.close());
  await world.stop();
});
