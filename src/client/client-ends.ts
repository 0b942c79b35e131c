import type { Address } from "../address/address.ts";
import { realClientEnv } from "../env/client-env.ts";
import { ClientEnd, type ClientEndEnv, type ClientEndOptions } from "../rpc/client-end.ts";
import { withCredentials } from "../rpc/dial-credentials.ts";
import { makeHello, noId } from "../rpc/hello.ts";
import { type ConnectResult, connectAll as dialOnce } from "../rpc/try-connect.ts";
import { connectTimeoutMs } from "../rpc/wire-limits.ts";
import { supportedLevel } from "../wire/feature-level.ts";
import { checkAddress, checkServers, checkTimeout, type GivenServers } from "./arguments/given-options.ts";
import { clientCloseGraceMs } from "./client-limits.ts";
import type { ClientEnv, TlsOptions } from "./client-options.ts";
import { credentialsOf } from "./client-tls.ts";

/** For each connection that `getClientEnds` has created from a configuration file, the `timeout` of that file, in ms. */
export const configuredTimeouts = new WeakMap<ClientEnd, number>();

/**
 * If `getClientEnds` created these connections from a configuration file, returns that file's `timeout`, in ms. Otherwise
 * returns undefined.
 */
export function configuredTimeoutOf(ends: readonly ClientEnd[]): number | undefined {
  return ends.map((end) => configuredTimeouts.get(end)).find((timeoutMs) => timeoutMs !== undefined);
}

export function envWith(tls: TlsOptions | undefined): ClientEndEnv {
  const { clock, net } = realClientEnv();
  return { clock, net: tls === undefined ? net : withCredentials(net, credentialsOf(tls)) };
}

const hello = makeHello({
  clusterId: noId,
  nodeId: noId,
  role: "client",
  purpose: "client",
  level: supportedLevel,
});

/**
 * Connects to one server. Resolves with a connected ClientEnd, which the caller has to close, or with the reason why there
 * is no connection. `timeoutMs` is the time limit, in ms. Default: 2000. Rejects with TypeError when `address` is not a
 * valid `"host:port"` or `{host, port}`.
 */
export async function tryConnect(
  address: Address | string,
  timeoutMs = connectTimeoutMs,
  tls?: TlsOptions,
): Promise<ConnectResult> {
  return dialOnce(envWith(tls), checkAddress(address), hello, checkTimeout(timeoutMs));
}

/**
 * Returns one ClientEnd (a connection to one server) for each address. A ClientEnd connects when it is used for the
 * first time. With a `clusterId`, it accepts only a server of that cluster. Throws TypeError when an address is not
 * valid.
 *
 * @example
 * clientEndsOf("kvraft://db1:5001,db2:5001");
 * clientEndsOf([{ host: "db1", port: 5001 }, "db2:5001"]);
 */
export function clientEndsOf(
  servers: GivenServers,
  env: ClientEnv = realClientEnv(),
  clusterId?: string,
): ClientEnd[] {
  return checkServers(servers).map((address) => newClientEnd(address, env, clusterId));
}

export function newClientEnd(
  address: Address,
  env: ClientEndEnv,
  clusterId = noId,
  options: ClientEndOptions = {},
  asked: { readonly asksRole?: boolean } = {},
): ClientEnd {
  const all = { ...options, closeGraceMs: clientCloseGraceMs };
  return new ClientEnd(env, checkAddress(address), { ...hello, ...asked, clusterId }, all);
}
