import { administrator, Cluster } from "../../support/processes/cluster.ts";
import { addAdministrator, makeSecureFiles } from "../cluster-security.ts";
import { GrpcClient } from "../etcd/clients.ts";

export const patiently = "--timeout=60s";
export const asRoot = {
  headers: { Authorization: `Basic ${btoa(`${administrator.user}:${administrator.password}`)}` },
};

export async function started(options = {}) {
  const cluster = new Cluster({ key: makeSecureFiles(), nodes: 1, ...options });
  for (const server of cluster.servers) server.start();
  await addAdministrator(cluster);
  await cluster.cli(["put", "secret", "hunter2", patiently]);
  return cluster;
}

export async function etcdClientOf(cluster, index = 0) {
  const client = new GrpcClient(cluster.address(index), { tls: cluster.key });
  const { user: name, password } = administrator;
  client.headers = { token: (await client.call("Authenticate", { name, password })).token };
  return client;
}
