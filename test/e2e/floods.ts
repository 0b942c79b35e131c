// Floods of a leader, for bursts.real.test.ts and `make bench NAME=bursts`. Each calls `probe` again and again while it lasts. A
// flood ends after a number of probes, and not after a time: it never ends if the leader does nothing else.

import { concatBytes } from "../../src/lib/bytes.ts";
import { method } from "../../src/rpc/method.ts";
import type { Cluster } from "../support/processes/cluster.ts";
import { burstOf, bursts, peerFloods } from "../support/processes/flood-bytes.ts";
import { track } from "../support/processes/processes.ts";
import { getOf, Stranger } from "../support/processes/stranger.ts";

type Flood = (cluster: Cluster, leader: number, probe: () => Promise<void>) => Promise<void>;

const probes = 30;

/** Each connection repeats its bytes as fast as the server takes them. */
async function repeat(port: number, senders, probe): Promise<void> {
  const open = await Promise.all(
    senders.map(async ({ fields, bytes }) => ({
      stranger: await Stranger.accepted(port, fields),
      bytes,
      sent: 0,
    })),
  );
  const send = () => {
    for (const each of open)
      if (!each.stranger.isClosed)
        each.sent += Math.max(0, each.stranger.send(each.bytes.subarray(each.sent % each.bytes.length)));
  };
  for (let count = 0; count < probes; count++) {
    send();
    await probe();
  }
  for (const { stranger } of open) stranger.reset();
}

export const floodOfRequests =
  (name: string): Flood =>
  (cluster, leader, probe) => {
    const clients = bursts[name][1] === method.get ? 6 : 1;
    return repeat(cluster.ports[leader], Array(clients).fill({ bytes: burstOf(...bursts[name]) }), probe);
  };

export const floodOfPeers: Flood = async (cluster, leader, probe) => {
  const { clusterId, nodeId } = (await cluster.status())[(leader + 1) % 3];
  await repeat(cluster.ports[leader], peerFloods(clusterId, nodeId, 20_000), probe);
};

export const floodOfConnections: Flood = async (cluster, leader, probe) => {
  const command = [
    process.execPath,
    `${import.meta.dir}/programs/connection-flood.ts`,
    `${cluster.ports[leader]}`,
  ];
  const children = [1, 2, 3].map(() => track(Bun.spawn(command, { stdin: "pipe" })));
  try {
    await Promise.all(children.map(({ stdout }) => stdout.getReader().read()));
    for (let count = 0; count < probes; count++) await probe();
  } finally {
    for (const { stdin } of children) stdin.end();
  }
  for (const { exited } of children) if ((await exited) !== 0) throw new Error("The flood has failed");
};

/** Asks for 270 GB. */
export const floodOfUnreadGets: Flood = async (cluster, leader, probe) => {
  await cluster.client().put("large", new Uint8Array(900_000));
  const gets = concatBytes(Array.from({ length: 1_500 }, (_, id) => getOf("large", id + 1)));
  const strangers = await Promise.all(
    Array.from({ length: 200 }, () => Stranger.accepted(cluster.ports[leader])),
  );
  for (const stranger of strangers) stranger.stopReading();
  for (const stranger of strangers) stranger.send(gets);
  for (let count = 0; count < probes; count++) await probe();
  for (const stranger of strangers) stranger.reset();
};
