import type { ServerConfig } from "../../config/config.ts";
import { appendTo } from "../../env/disk/appended-file.ts";
import { isWithinDirectory } from "../../env/disk/is-within.ts";
import type { Env } from "../../env/env.ts";
import { assert } from "../../lib/assert.ts";
import { memberLayoutOf } from "../../offline/layout.ts";
import { checkDescriptors, descriptorsOf } from "../descriptors.ts";
import type { KVServerOptions } from "../kv-server.ts";
import { checkStandbyFiles } from "../node-standby.ts";
import { ServerSecurity } from "../security/server-security.ts";
import { listenUrlsOf } from "../server-ports.ts";

/** Throws a KvraftError if a certificate, key or password cannot be used. A self-signed one may not exist yet. */
export function checkSecurity(
  env: Env,
  config: ServerConfig,
  { log = () => {}, readFile }: Pick<KVServerOptions, "log" | "readFile">,
): void {
  const checked = { ...config };
  for (const key of ["tls", "peerTls"] as const)
    if (config[key]?.selfSignedMs !== undefined) delete checked[key];
  new ServerSecurity(env, checked, log, readFile);
  checkStandbyFiles(config, readFile);
}

/**
 * Throws the KvraftError with which a start would fail for a cause outside of the data directory. Call it before a change of
 * the layout or an import, after which etcd or an older kvraft can no longer use the directory.
 */
export function rehearseStart(env: Env, config: ServerConfig): void {
  checkDescriptors(descriptorsOf(env.descriptorsMax, config));
  checkSecurity(env, config, {});
  // Skip paths below the directory `member`, which may not exist yet.
  const comesLater = (path: string): boolean =>
    isWithinDirectory(path, memberLayoutOf(config.dataDir).member);
  if (config.auditLog !== undefined && !comesLater(config.auditLog)) appendTo(config.auditLog, "auditLog");
  const accept = (): never => assert(false, "a port that closes in the same turn accepts nobody") as never;
  for (const url of listenUrlsOf(config))
    if (!("path" in url)) env.net.listen(url.host, url.port, accept).close();
    else if (!comesLater(url.path)) env.net.listenOnPath!(url.path, accept).close();
}
