/** Which protocols the main port speaks beside the native one. */
import { isLoopbackAddress } from "../address/address.ts";
import { tcpUrlsOf } from "../address/listen-url.ts";
import type { ServerConfig } from "./config.ts";

export type SideProtocol = "http" | "etcd";
export type MainPortConfig = Pick<
  ServerConfig,
  "secure" | "protocols" | "listen" | "servers" | "me" | SideProtocol
>;

/** For a client whose protocol the main port of an open server does not speak. */
export const protocolsAdvice =
  'on loopback, add "protocols: [native, http, etcd]" to the server\'s configuration, and otherwise use "secure: true"';

/** Without the setting `protocols`, an open server offers only what its other ports offer to the same clients. */
export function mainPortProtocolsOf(config: MainPortConfig): SideProtocol[] {
  if (!maySpeakHttp(config)) return [];
  const { protocols, secure, http, etcd } = config;
  const listeners = { http: http ? [http.listen] : [], etcd: tcpUrlsOf(etcd?.listen) };
  return (["http", "etcd"] as const).filter(
    (name) => protocols?.includes(name) ?? (secure || listeners[name].some(isLoopbackAddress)),
  );
}

export function maySpeakHttp({ secure, listen, servers, me, etcd }: MainPortConfig): boolean {
  return secure || (!etcd?.nativeClients && isLoopbackAddress(listen ?? servers[me]!));
}
