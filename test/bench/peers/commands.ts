/** How the other systems are started. Each syncs its log before it answers. Other settings keep their defaults. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";

export interface Place {
  readonly directory: string;
  readonly me: number;
  /** For each node, its address for clients and its address for the other nodes. */
  readonly clients: readonly string[];
  readonly peers: readonly string[];
}

export interface Peer {
  readonly title: string;
  readonly program: string;
  readonly nodes: number;
  /** The arguments of a node, which runs in its own directory. */
  argumentsOf(place: Place): string[];
}

export const peers = {
  dragonboat: {
    title: "dragonboat v4, a map as state, no snapshots",
    program: "dragonboat-host",
    nodes: 3,
    argumentsOf: ({ me, clients, peers }) => [`${me + 1}`, "data", clients[me]!, ...peers],
  },
  etcd: {
    title: "etcd VERSION",
    program: "etcd",
    nodes: 3,
    argumentsOf: ({ me, clients, peers }) => [
      `--name=node${me}`,
      `--listen-client-urls=http://${clients[me]}`,
      `--advertise-client-urls=http://${clients[me]}`,
      `--listen-peer-urls=http://${peers[me]}`,
      `--initial-advertise-peer-urls=http://${peers[me]}`,
      `--initial-cluster=${peers.map((address, at) => `node${at}=http://${address}`)}`,
      "--log-level=error",
    ],
  },
  nats: {
    title: "NATS VERSION KV, sync always (gets may be stale)",
    program: "nats-server",
    nodes: 3,
    argumentsOf: ({ directory, me, clients, peers }) => {
      const config = {
        server_name: `node${me}`,
        listen: clients[me],
        jetstream: { store_dir: directory, sync_interval: "always" },
        cluster: { name: "bench", listen: peers[me], routes: peers.map((address) => `nats://${address}`) },
      };
      writeFileSync(join(directory, "nats.conf"), JSON.stringify(config, null, 2));
      return ["-c", "nats.conf"];
    },
  },
  redis: {
    title: "Redis VERSION, 2 replicas, WAIT 1 (no consensus)",
    program: "redis-server",
    nodes: 3,
    argumentsOf: redisArguments,
  },
  "redis-alone": {
    title: "Redis VERSION alone",
    program: "redis-server",
    nodes: 1,
    argumentsOf: redisArguments,
  },
} satisfies Record<string, Peer>;

export type PeerName = keyof typeof peers;

function redisArguments({ me, clients }: Place): string[] {
  const [host, port] = clients[me]!.split(":");
  return [
    ...["--bind", host!, "--port", port!, "--appendonly", "yes", "--appendfsync", "always", "--save", ""],
    ...(me === 0 ? ["--repl-diskless-sync-delay", "0"] : ["--replicaof", ...clients[0]!.split(":")]),
  ];
}
