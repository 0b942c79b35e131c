import { isLoopbackAddress } from "../lib/address.ts";
import {
  authenticatesPeers,
  defaultRejoinsPerDay,
  defaultScrubEveryMs,
  type ListedServer,
  type SecurityConfig,
  type ServerConfig,
} from "./config.ts";
import { readBoolean, readDuration, readWhole } from "./scalars.ts";
import type { Mapping } from "./yaml-mapping.ts";

/** Reads the settings `rejoin` and `rejoinsPerDay`. */
export function readRejoin(
  file: Mapping,
  servers: readonly ListedServer[] = [],
  security: SecurityConfig,
): Pick<ServerConfig, "rejoin"> {
  const isOn = readBoolean(file, "rejoin", false);
  const perDay = readWhole(file, "rejoinsPerDay", { min: 1, max: 1000 }, defaultRejoinsPerDay);
  if (isOn !== true || perDay === undefined) return {};
  const isLocal = servers.every(isLoopbackAddress);
  if (!isLocal && !authenticatesPeers(security))
    file.problems.add(
      file.lineOf("rejoin"),
      file.pathOf("rejoin"),
      "true",
      "false, or clusterKey or peerTls beside it: without them any machine could take the place of a member",
    );
  return { rejoin: { perDay } };
}

export function readForce(file: Mapping): Pick<ServerConfig, "forceNewCluster"> {
  return readBoolean(file, "forceNewCluster", false) ? { forceNewCluster: true } : {};
}

/** Reads the section `scrub`. */
export function readScrub(file: Mapping): Pick<ServerConfig, "scrubEveryMs"> {
  const from = file.mapping("scrub");
  from.allowOnly(["every"]);
  const everyMs = readDuration(
    from,
    "every",
    { min: 0, max: 365 * defaultScrubEveryMs },
    defaultScrubEveryMs,
  );
  return everyMs === undefined || everyMs === defaultScrubEveryMs ? {} : { scrubEveryMs: everyMs };
}
