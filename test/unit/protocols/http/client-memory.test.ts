import { expect, test } from "bun:test";
import { defaultEtcd } from "../../../../src/config/defaults.ts";
import { processUsage } from "../../../../src/env/process-usage.ts";
import { openEtcdPort } from "../../../../src/server/assembly/etcd-port.ts";
import { metric } from "../../../support/simulated/scrape.ts";
import { HttpWorld, RawHttp } from "./http-world.ts";

// Goal: the clients of all ports are in one ledger. Method: they send bodies that lack their last byte.

const requests = { http: [8001, "PUT /v1/kv/a"], etcd: [2379, "POST /v3/kv/put"] };

async function started(memoryBytesMax) {
  const world = new HttpWorld(1, 1, { valueBytes: 300_000, clientBytes: 2_000_000 });
  const [machine] = world.machines;
  const etcd = { ...defaultEtcd, listen: [{ host: "127.0.0.1", port: 2379 }] };
  machine.usage = { ...processUsage(), memoryBytesMax };
  world.serve(machine, { allowWrites: true }, { etcd });
  openEtcdPort(machine.server, { ...machine.config, etcd }, () => {}, {
    clock: machine.clock,
    net: world.net,
  });
  await world.until(() => world.leader !== undefined, "there is a leader");
  await world.run(300);
  const heldBytes = () => metric(machine, 'memory_bytes{part="connections"}');
  /** Each client holds 50 to 100 KB, by the growth of its buffer. */
  const upload = async (name, length) => {
    const [port, line] = requests[name];
    const text = `${line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 50001\r\n\r\n${" ".repeat(50_000)}`;
    const clients = Array.from({ length }, () => new RawHttp(world, port, text));
    await world.run(100);
    return clients;
  };
  return { world, upload, heldBytes };
}

const endedCount = (clients) => clients.filter(({ isEnded }) => isEnded).length;

test.each(["http", "etcd"])("the metric counts the clients of the %s port until they leave", async (name) => {
  const { world, upload, heldBytes } = await started(2 ** 30);
  const clients = await upload(name, 10);
  expect(heldBytes()).toBeGreaterThanOrEqual(500_000);
  for (const { socket } of clients) socket.terminate();
  await world.run(100);
  expect(heldBytes()).toBe(0);
});

test("with enough memory, each port has the whole of limits.clientBytes", async () => {
  const { upload, heldBytes } = await started(2 ** 30);
  expect(endedCount([...(await upload("http", 20)), ...(await upload("etcd", 20))])).toBe(0);
  expect(heldBytes()).toBeGreaterThan(2_200_000);
});

test("the clients of all ports together hold at most half of the memory", async () => {
  const { world, upload, heldBytes } = await started(4_400_000);
  const many = await upload("http", 20);
  expect(endedCount(many)).toBe(0);
  expect(endedCount(await upload("etcd", 15))).toBe(0);
  expect(endedCount(many)).toBeWithin(1, 20);
  expect(heldBytes()).toBeLessThanOrEqual(2_200_000);
  expect(world.httpLog.join()).toContain("the clients of all ports hold more than 2200000 bytes together");
});
