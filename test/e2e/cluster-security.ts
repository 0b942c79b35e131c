import type { KVClient } from "../../src/client/kv-client.ts";
import { type CertificateFiles, TestCa } from "../cluster/tls/certificates.ts";
import { temporaryFolder } from "./processes.ts";

/** A user who may read and write all keys and is no administrator, so that its ranges are checked. */
export const worker = { user: "worker", password: "the password of the worker" } as const;

/** Returns one certificate for all servers, proxies and clients of a cluster. As a client, its holder is the user `root`. */
export async function makeClusterCertificate(): Promise<CertificateFiles> {
  return (await TestCa.make(temporaryFolder())).server(["root", "127.0.0.1"]);
}

/** Adds the administrator `root`, who has no password, and `worker`. Then turns users on. */
export async function enableUsers(client: KVClient, prefix = ""): Promise<void> {
  await client.users.add("root", null);
  await client.users.grant("root", "admin");
  await client.roles.add("work");
  await client.roles.grant("work", "readwrite", { prefix });
  await client.users.add(worker.user, worker.password);
  await client.users.grant(worker.user, "work");
  await client.auth.enable();
}
