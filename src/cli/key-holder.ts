/** Lets a command that can read the configuration and the key of a secure server act as the key's holder. */
import type { ServerConfig } from "../config/config.ts";
import { readGivenFile } from "../env/disk/read-given-file.ts";
import { KvraftError } from "../lib/error.ts";
import { ClusterKeyFiles } from "../server/security/cluster-key-files.ts";
import { DerivedTls } from "../server/security/derived-tls.ts";
import type { KeyHolder } from "./target.ts";

/** Throws a KvraftError (CONFIG) if a key cannot be read. */
export function keyHolderOf({ clusterKey = [], tls }: ServerConfig): KeyHolder {
  try {
    const random32 = (): number => crypto.getRandomValues(new Uint32Array(1))[0]!;
    const derived = new DerivedTls(new ClusterKeyFiles(clusterKey, readGivenFile, random32));
    return { credentials: derived.credentials, exportCa: () => derived.exportCa(), ownTls: tls };
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    throw new KvraftError(
      error.code,
      `${error.message}. Never let other users read the key: run this command as the server's user, ` +
        "set KVRAFT_URL, or give --user with --cacert",
    );
  }
}
