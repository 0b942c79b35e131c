import { expect, test } from "bun:test";
import { openTablesMaxOf } from "../../../src/env/tables/open-tables.ts";
import {
  checkDescriptors,
  clientsMaxOf,
  connectionsMaxOf,
  descriptorsMin,
  unknownPeersMaxOf,
} from "../../../src/server/descriptors.ts";
import { ServerPorts } from "../../../src/server/server-ports.ts";
import { World } from "../../support/simulated/world.ts";

const three = { limit: 200, others: 2 };

test("with 200 descriptors there are places for three members, new connections, some clients and files", () => {
  const all = connectionsMaxOf(three, 10_512);
  const clients = clientsMaxOf(three, all, 10_000);
  expect(clients).toBeGreaterThanOrEqual(40);
  expect(all - clients).toBeGreaterThanOrEqual(2 * 10 + 16 + 16 + 24);
  // The rest is for files: those of the store in two threads, dialled connections, and the process itself.
  expect(200 - all).toBeGreaterThanOrEqual(2 * openTablesMaxOf(200) + 2 * 4 + 56);
});

test("members that join take places from clients, and members and new connections have places at the minimum, too", () => {
  const before = clientsMaxOf(three, connectionsMaxOf(three, 10_512), 10_000);
  const grown = { ...three, others: 3 };
  expect(clientsMaxOf(grown, connectionsMaxOf(grown, 10_512), 10_000)).toBeLessThan(before);
  for (const others of [2, 4, 8, 30]) {
    const least = { limit: descriptorsMin(others), others };
    const all = connectionsMaxOf(least, 10_512);
    expect(all).toBeGreaterThan(10 * others + 16 + 16 + 24);
    expect(clientsMaxOf(least, all, 10_000)).toBeWithin(4, 6);
    const files = descriptorsMin(others) - all;
    expect(files).toBeGreaterThanOrEqual(2 * openTablesMaxOf(least.limit) + 4 * others + 56);
  }
});

test("a store opens few files when descriptors are few, and as many as LevelDB when there are many", () => {
  expect([160, 200, 256, 1024].map(openTablesMaxOf)).toEqual([8, 8, 17, 145]);
  expect([65_536, undefined].map(openTablesMaxOf)).toEqual([1000, 1000]);
});

test("with many descriptors, or an unknown number, the configured limit counts", () => {
  for (const limit of [undefined, 1_000_000]) {
    const descriptors = { ...three, limit };
    const all = connectionsMaxOf(descriptors, 10_512);
    expect([all, clientsMaxOf(descriptors, all, 10_000)]).toEqual([10_512, 10_000]);
  }
});

test("a new server has places for all members, which it does not know yet, unless descriptors are few", () => {
  const alone = { limit: undefined, others: 0 };
  const all = connectionsMaxOf(alone, 10_512);
  expect(unknownPeersMaxOf(alone, all, clientsMaxOf(alone, all, 10_000))).toBe(128);
  expect(unknownPeersMaxOf(alone, 17_000, clientsMaxOf(alone, 17_000, 1_000_000))).toBe(128);
  const few = connectionsMaxOf(three, 10_512);
  expect(unknownPeersMaxOf(three, few, clientsMaxOf(three, few, 10_000))).toBe(16);
});

test("below the minimum, which grows with the cluster, the message names the limit, the wanted one, and how to raise it", () => {
  const check = (limit: number | undefined, others: number) => checkDescriptors({ limit, others });
  expect(() => check(159, 0)).toThrow(
    /may open 159 files and connections, at least 160 are wanted; raise the limit, with "ulimit -n 65536"/,
  );
  expect(() => check(200, 6)).toThrow(/at least 2\d\d are wanted in a cluster of 7/);
  for (const others of [0, 1, 2]) check(160, others);
  check(188, 4);
  check(undefined, 100);
});

test.each([
  [{}, 4096],
  [{ connections: 9000 }, 9000],
])("memory limits the connections unless a limit is set: %j", (limits, most) => {
  const { clock, net, machines } = new World(1, 1, limits);
  const env = { clock, net, descriptorsMax: 65_536, usage: () => ({ memoryBytesMax: 256 * 2 ** 20 }) };
  const options = { env, config: machines[0].config, security: { ofPort: () => ({}) }, memberCount: () => 1 };
  expect(new ServerPorts(options, {}).open().usage.clientsMax).toBe(most);
});
