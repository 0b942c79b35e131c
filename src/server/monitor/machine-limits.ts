import type { ServerConfig } from "../../config/config.ts";
import { formatSize } from "../../config/units.ts";
import type { Env } from "../../env/env.ts";

/** Formats the server's resource limits for its first log line. Omits any limit that cannot be determined. */
export function describeLimits(env: Env, { dataDir, limits }: ServerConfig): string {
  const usage = env.usage?.();
  const parts = {
    processors: usage?.processors,
    memory: gibibytes(usage?.memoryBytesMax),
    "file descriptors": env.descriptorsMax,
    "data directory": JSON.stringify(dataDir),
    "free disk": gibibytes(env.freeDiskBytes?.(dataDir)),
    quota: limits.quotaBytes === 0 ? "none" : formatSize(limits.quotaBytes),
  };
  return Object.entries(parts)
    .flatMap(([name, value]) => (value === undefined ? [] : `${name} ${value}`))
    .join(", ");
}

function gibibytes(bytes: number | undefined): string | undefined {
  return bytes === undefined ? undefined : `${(bytes / 2 ** 30).toFixed(2)}GiB`;
}
