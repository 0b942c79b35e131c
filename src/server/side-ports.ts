import type { ListenUrl } from "../address/listen-url.ts";
import type { ServerConfig } from "../config/config.ts";

/**
 * A port for a protocol other than the native one: HTTP, etcd's API or metrics. `KVServer` reserves file descriptors for the
 * port and reports its metrics, but assemble.ts opens it.
 */
export interface SidePort {
  /** The name of its setting, and of its metrics. */
  readonly name: SidePortName | "metrics";
  /** The port's name in messages. */
  readonly title: string;
  readonly listen: readonly ListenUrl[];
  /** How many connections the setting allows. */
  readonly connections: number;
}

/** The side ports that have metrics of their own. */
export type SidePortName = "http" | "etcd";

export const sidePortTitles: Readonly<Record<SidePortName, string>> = { http: "HTTP", etcd: "etcd" };

export function sidePortsOf(config: Pick<ServerConfig, SidePort["name"]>): SidePort[] {
  return (["http", "etcd", "metrics"] as const).flatMap((name) => {
    const settings = config[name];
    const title = name === "metrics" ? name : sidePortTitles[name];
    const listen = [settings?.listen ?? []].flat();
    return listen.length === 0 ? [] : { name, title, listen, connections: settings!.connections };
  });
}
