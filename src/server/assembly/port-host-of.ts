import type { ServerConfig } from "../../config/config.ts";
import { isFlat } from "../../directory/layout.ts";
import { buildOfProgram } from "../../env/program-version.ts";
import { inEtcdDialect } from "../../lib/advice.ts";
import { defaultKeySeparators } from "../../lib/key-separators.ts";
import type { PortHost } from "../../service/port-host.ts";
import type { KVServer } from "../kv-server.ts";

/** Returns what every port gets from a running server. */
export function portHostOf(
  { gateway, monitor, address, security, dataDir }: KVServer,
  {
    limits,
    timings,
    etcd,
    keySeparators = defaultKeySeparators,
  }: Pick<ServerConfig, "keySeparators" | "etcd" | "limits" | "timings">,
): Omit<PortHost<never>, "settings" | "env" | "log"> {
  return {
    services: gateway,
    monitor,
    address,
    tls: security.tls,
    dataDir,
    ...(etcd?.dialect && { inEtcdDialect: inEtcdDialect(isFlat(dataDir)) }),
    limits,
    timings,
    keySeparators,
    build: buildOfProgram(),
  };
}
