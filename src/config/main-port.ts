/** Which protocols the main port speaks beside the native one. */
import { isLoopbackAddress } from "../address/address.ts";
import { tcpUrlsOf } from "../address/listen-url.ts";
import type { ServerConfig } from "./config.ts";

export type SideProtocol = "http" | "etcd";
export type MainPortConfig = Pick<
  ServerConfig,
  "secure" | "protocols" | "listen" | "servers" | "me" | SideProtocol
>;

export function mainPortProtocolsOf(config: MainPortConfig): SideProtocol[] {
  return possibleProtocolsOf(config).filter((name) => config.protocols?.includes(name) ?? true);
}

/** Disregards the setting `protocols`. An open server offers only what its other ports offer to the same clients. */
export function possibleProtocolsOf({
  secure,
  listen,
  servers,
  me,
  http,
  etcd,
}: MainPortConfig): SideProtocol[] {
  if (secure) return ["http", "etcd"];
  if (etcd?.nativeClients || !isLoopbackAddress(listen ?? servers[me]!)) return [];
  const listeners = { http: http ? [http.listen] : [], etcd: tcpUrlsOf(etcd?.listen) };
  return (["http", "etcd"] as const).filter((name) => listeners[name].some(isLoopbackAddress));
}
