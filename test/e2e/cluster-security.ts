import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { newClusterKey } from "../../src/cli/cert/key.ts";
import type { KVClient } from "../../src/client/kv-client.ts";
import { ClusterKeyFiles } from "../../src/server/security/cluster-key-files.ts";
import { DerivedTls } from "../../src/server/security/derived-tls.ts";
import { type CertificateFiles, TestCa } from "../support/certificates.ts";
import { administrator, type Cluster, type SecureFiles } from "../support/processes/cluster.ts";
import { temporaryDirectory } from "../support/processes/processes.ts";
import { hangMs } from "../support/wait.ts";

/** A user who may read and write all keys and is no administrator, so that its ranges are checked. */
export const worker = { user: "worker", password: "the password of the worker" } as const;

/** Returns one certificate for all servers, proxies and clients of a cluster. As a client, its holder is the user `root`. */
export async function makeClusterCertificate(): Promise<CertificateFiles> {
  return (await TestCa.make(temporaryDirectory())).server(["root", "127.0.0.1"]);
}

/** Returns a new cluster key, and a certificate with which a proxy passes for a server of its cluster. */
export function makeSecureFiles(): SecureFiles {
  const directory = temporaryDirectory();
  const write = (name: string, text: string) => {
    writeFileSync(join(directory, name), text);
    return join(directory, name);
  };
  const clusterKey = write("cluster.key", newClusterKey());
  const derived = new DerivedTls(
    new ClusterKeyFiles(
      [clusterKey],
      (path) => readFileSync(path),
      () => 0,
    ),
  );
  const { cert, key } = derived.issue(["127.0.0.1"]);
  return {
    clusterKey,
    ca: write("ca.crt", derived.ca),
    cert: write("proxy.crt", cert),
    key: write("proxy.key", key),
  };
}

/** Adds the user of a secure cluster's clients, as soon as the cluster answers. */
export async function addAdministrator(cluster: Cluster): Promise<void> {
  const { user, password } = administrator;
  for (const words of [
    ["add", user],
    ["grant", user, "admin"],
  ]) {
    const { code, stderr } = await cluster.cli(["user", ...words, "--timeout=60s"], { stdin: password });
    if (code !== 0) throw new Error(stderr);
  }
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
  await addWorker(client, prefix);
  await client.auth.enable();
}

export async function addWorker(client: KVClient, prefix = ""): Promise<void> {
  await client.roles.add("work");
  await client.roles.grant("work", "readwrite", { prefix });
  await client.users.add(worker.user, worker.password);
  await client.users.grant(worker.user, "work");
}
