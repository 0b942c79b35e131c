import { type CertificateFiles, TestCa } from "../support/certificates.ts";
import type { Cluster } from "../support/processes/cluster.ts";
import { temporaryDirectory } from "../support/processes/processes.ts";
import { hangMs } from "../support/wait.ts";

/** A user who may read and write all keys and is no administrator, so that its ranges are checked. */
export const worker = { user: "worker", password: "the password of the worker" } as const;

/** Returns one certificate for all servers, proxies and clients of a cluster. As a client, its holder is the user `root`. */
export async function makeClusterCertificate(): Promise<CertificateFiles> {
  return (await TestCa.make(temporaryDirectory())).server(["root", "127.0.0.1"]);
}

/** Adds the administrator `root`, who has no password, and `worker`. Then turns users on. */
export async function enableUsers(cluster: Cluster, prefix = ""): Promise<void> {
  // Once `root` exists, each new connection is logged in by its certificate, and cannot continue a session from before. So
  // an election can hide the outcome of this write, and the other writes need a new client. The grant proves the outcome.
  await using anonymous = cluster.client({ timeoutMs: hangMs });
  await anonymous.users.add("root", null).catch((error) => {
    if (error.code !== "ErrSessionEnded") throw error;
  });
  await cluster.awaitEqual();
  await using client = cluster.client({ timeoutMs: hangMs });
  await client.users.grant("root", "admin");
  await client.roles.add("work");
  await client.roles.grant("work", "readwrite", { prefix });
  await client.users.add(worker.user, worker.password);
  await client.users.grant(worker.user, "work");
  await client.auth.enable();
}
