import { Cluster } from "../support/processes/cluster.ts";
import { freePorts } from "../support/processes/ports.ts";

/** Starts three servers with HTTP ports. `ask` returns the status and the body of a GET request to one of them. */
export function monitoredCluster(flags: readonly string[] = []) {
  const cluster = new Cluster();
  const addresses = freePorts(3).map((port) => `127.0.0.1:${port}`);
  for (const [index, server] of cluster.servers.entries()) {
    server.environment = { KVRAFT_HTTP_LISTEN: addresses[index]! };
    server.start(flags);
  }
  const ask = async (index: number, path: string) => {
    const response = await fetch(`http://${addresses[index]}${path}`);
    return { status: response.status, body: await response.text() };
  };
  return { cluster, addresses, ask };
}
