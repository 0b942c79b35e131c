import { parseClientConfig } from "../config/client-config.ts";
import { configBytesMax } from "../config/config.ts";
import { GivenSettings } from "../config/given-settings.ts";
import { homeDirectory, readConfigFile } from "../env/disk/read-config-file.ts";
import type { ClientEnd } from "../rpc/client-end.ts";
import { clientEndsOf, configuredTimeouts, envWith } from "./client-ends.ts";
import { hasLoginOrTls } from "./client-url.ts";

/**
 * Reads a client configuration file (`servers`, `timeout`, `clusterId`, `tls`), and returns one ClientEnd (a connection
 * to one server) for each server. A client that gets these connections uses the file's `timeout` and `clusterId` as its
 * defaults. Throws a KvraftError with the code `CONFIG` when the file is missing or wrong.
 */
export function getClientEnds(path: string): ClientEnd[] {
  if (typeof path === "string" && hasLoginOrTls(path))
    throw new TypeError("Cannot read a URL as a configuration file: give it to makeKVClient");
  const text = readConfigFile(path, configBytesMax);
  const given = new GivenSettings({}, new Map(), "", homeDirectory());
  const { servers, clusterId, timeoutMs, tls } = parseClientConfig(text, path, given);
  const ends = clientEndsOf(servers, envWith(tls), clusterId);
  for (const end of ends) configuredTimeouts.set(end, timeoutMs);
  return ends;
}
