import type { Cluster } from "../support/processes/cluster.ts";
import { freePorts } from "../support/processes/ports.ts";
import { until } from "../support/wait.ts";

/** Starts the servers of a new cluster with HTTP ports, and returns their URLs when all are ready. */
export async function startWithHttp(
  cluster: Cluster,
  environment: Record<string, string> = {},
): Promise<string[]> {
  const urls = cluster.servers.map((server) => {
    const listen = `127.0.0.1:${freePorts(1)[0]}`;
    server.environment = { ...environment, KVRAFT_HTTP_LISTEN: listen };
    server.start();
    return `http://${listen}`;
  });
  for (const url of urls)
    await until(
      `${url} is ready`,
      () =>
        fetch(`${url}/readyz`).then(
          ({ ok }) => ok,
          () => false,
        ),
      60_000,
    );
  return urls;
}
