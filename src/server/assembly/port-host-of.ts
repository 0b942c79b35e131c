import type { ServerConfig } from "../../config/config.ts";
import { buildOfProgram } from "../../env/program-version.ts";
import { defaultKeySeparators } from "../../lib/key-separators.ts";
import type { PortHost } from "../../service/port-host.ts";
import type { KVServer } from "../kv-server.ts";

/** Returns what every port gets from a running server. */
export function portHostOf(
  { services, monitor, address, security, dataDir }: KVServer,
  {
    limits,
    timings,
    dialect,
    keySeparators = defaultKeySeparators,
  }: Pick<ServerConfig, "keySeparators" | "dialect" | "limits" | "timings">,
): Omit<PortHost<never>, "settings" | "env" | "log"> {
  return {
    services,
    monitor,
    address,
    tls: security.tls,
    clientTls: security.tls && { exportCa: security.exportCa },
    dataDir,
    dialect,
    limits,
    timings,
    keySeparators,
    build: buildOfProgram(),
  };
}
