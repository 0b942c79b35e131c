import type { ServerConfig } from "../config/config.ts";
import type { Address } from "../lib/address.ts";

/** A port for a protocol other than the native one. The server budgets and measures it, and the program opens it. */
export interface SidePort {
  /** The name of its setting, and of its metrics. */
  readonly name: "http" | "etcd";
  /** Its name in a sentence. */
  readonly title: string;
  readonly listen: Address;
  /** How many connections the setting allows. */
  readonly connections: number;
}

export type SidePortName = SidePort["name"];

export const sidePortTitles: Readonly<Record<SidePortName, string>> = { http: "HTTP", etcd: "etcd" };

export function sidePortsOf(config: Pick<ServerConfig, SidePortName>): SidePort[] {
  return (["http", "etcd"] as const).flatMap((name) => {
    const settings = config[name];
    return settings === undefined
      ? []
      : { name, title: sidePortTitles[name], listen: settings.listen, connections: settings.connections };
  });
}
