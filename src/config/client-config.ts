import type { Address } from "../address/address.ts";
import { assert } from "../lib/assert.ts";
import { type ClientConfig, defaultTimeoutMs, type ListedServer, timeoutRangeMs } from "./config.ts";
import { GivenSettings } from "./given-settings.ts";
import { byHostName } from "./own-place.ts";
import { readClusterId, readDuration } from "./scalars.ts";
import { readClientTls } from "./security-settings.ts";
import { parseServerConfig } from "./server-config.ts";
import { readServers } from "./server-list.ts";
import { hasServerKeys } from "./server-outline.ts";
import { Problems, parseMapping } from "./yaml-mapping.ts";

/**
 * Parses a client's configuration file: `servers`, `timeout` (5s by default), `clusterId`, `tls`. Adds the file's settings
 * to `record.used`. Throws one KvraftError (CONFIG) that lists all problems.
 *
 * A server's configuration file also works, even without `me`. Only `servers` and `backup.keyFile` are taken from it.
 */
export function parseClientConfig(
  text: string,
  fileName: string,
  record = new GivenSettings({}),
): ClientConfig {
  const problems = new Problems(fileName);
  const file = parseMapping(text, problems, "a mapping with the key servers", record);
  if (hasServerKeys(file)) {
    const given = new GivenSettings(
      {},
      new Map(file.has("me") && file.get("me")?.scalar !== byHostName ? [] : [["me", "0"]]),
      "",
      record.homeDir,
    );
    const { servers, backup } = parseServerConfig(text, fileName, given).config;
    const backupKeyFile = backup?.keyFile;
    return {
      servers: servers.map(addressOf),
      clusterId: undefined,
      timeoutMs: defaultTimeoutMs,
      backupKeyFile,
    };
  }
  file.allowOnly(["servers", "timeout", "clusterId", "tls"]);
  const { servers } = readServers(file);
  const timeoutMs = readDuration(file, "timeout", timeoutRangeMs, defaultTimeoutMs);
  const clusterId = readClusterId(file, "clusterId");
  const tls = readClientTls(file);
  file.refuseEmpty("tls", "no TLS");
  file.refuseEmpty("clusterId", "that any cluster is accepted");
  problems.throwIfAny();
  assert(servers !== undefined && timeoutMs !== undefined, "a configuration without problems lacks nothing");
  return { servers: servers.map(addressOf), clusterId, timeoutMs, ...(tls && { tls }) };
}

/** Returns only the host and the port of a server, because a client needs nothing else. */
function addressOf({ host, port }: ListedServer): Address {
  return { host, port };
}
