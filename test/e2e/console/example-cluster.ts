import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";

/** Starts three servers with the data of a small shop. `urls` are the addresses of their consoles. */
export async function startExampleCluster() {
  const cluster = new Cluster({ timings: { electionMin: "1s", electionMax: "1500ms" } });
  const addresses = freePorts(3).map((port) => `127.0.0.1:${port}`);
  const keyPath = `${cluster.directory}/cluster.key`;
  await Bun.write(keyPath, crypto.randomUUID());
  for (const [at, server] of cluster.servers.entries()) {
    const config = await Bun.file(server.configPath).json();
    for (const [place, name] of ["alpha", "beta", "gamma"].entries()) config.servers[place].name = name;
    await Bun.write(
      server.configPath,
      JSON.stringify({
        ...config,
        http: { listen: addresses[at] },
        clusterKey: [keyPath],
        backup: { to: `${cluster.directory}/backups`, continuous: "5s" },
      }),
    );
    server.start();
  }
  await cluster.awaitLeader();
  await cluster.awaitEqual();
  const client = cluster.client({ timeoutMs: 30_000 });
  for (const retries of [1, 2, 5])
    await client.put(
      "config/checkout",
      JSON.stringify({ retries, currency: "EUR", methods: ["card", "invoice"] }),
    );
  for (const key of ["config/flags/dark-mode", "config/search", "orders/1041", "services/api/1", "greeting"])
    await client.put(key, "on");
  await client.elect("nightly-backup", "worker-3", { ttlMs: 600_000 });
  return { cluster, client, urls: addresses.map((address) => `http://${address}/`) };
}

/** For each page: its address, and an element that appears only when the page has its data. */
export const consolePages = {
  cluster: ["#cluster", "td[data-column=Member]"],
  keys: ["#keys?key=config/checkout", ".browser:has(a[aria-current=true]):has(pre) td"],
  watch: ["#watch", "[aria-label=Changes] .badge.good"],
  locks: ["#locks", "main:has([data-column=Holder]) progress"],
  users: ["#users", "[aria-label=Roles] :is(td, .empty)"],
  activity: ["#activity", "main:has(.treemap a) td[data-column=Prefix]"],
} as const;
