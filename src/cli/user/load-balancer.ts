/** The flag with which a URL names a load balancer in place of the servers. */
import { type Address, defaultServerPort, parseFindableAddress } from "../../address/address.ts";
import { credentialsOf } from "../../client/client-tls.ts";
import type { ClientUrl } from "../../client/client-url.ts";
import { realClientEnv } from "../../env/client-env.ts";
import { KvraftError } from "../../lib/error.ts";
import { withCredentials } from "../../rpc/dial-credentials.ts";
import { makeHello, noId } from "../../rpc/hello.ts";
import { connectAll } from "../../rpc/try-connect.ts";
import { supportedLevel } from "../../wire/feature-level.ts";
import { parsedFlag } from "../args.ts";
import type { Call, Syntax } from "../context.ts";
import type { Target } from "../target.ts";

export const loadBalancerFlag = {
  name: "load-balancer",
  value: "HOST[:PORT]",
  summary: "put this address into the URL, in place of the servers",
} as const;

export function loadBalancerOf(
  call: Pick<Call<"load-balancer">, "flags">,
  command: Syntax,
): Address | undefined {
  const parse = (text: string): Address | undefined =>
    parseFindableAddress(text) ?? parseFindableAddress(`${text}:${defaultServerPort}`);
  return parsedFlag(call, "load-balancer", command, loadBalancerFlag.value, parse);
}

/**
 * Throws a KvraftError (USAGE) if a server's certificate does not have the load balancer's host. It asks the servers
 * themselves, because the load balancer may not exist yet, and would show only one of them.
 */
export async function checkCertifiedHost(
  { servers, tls }: ClientUrl,
  { host }: Address,
  { tls: own, keyHolder, timeoutMs }: Target,
): Promise<void> {
  // The key's holder has no certificate to show to a port that demands one.
  if (tls === undefined || keyHolder?.ownTls?.clientAuth === "required") return;
  const shown = own?.cert === undefined || own.key === undefined ? {} : { cert: own.cert, key: own.key };
  const { clock, net } = realClientEnv();
  const credentials = { ...credentialsOf({ ...tls, ...shown }), serverName: host };
  const env = { clock, net: withCredentials(net, credentials) };
  const hello = makeHello({
    clusterId: noId,
    nodeId: noId,
    role: "client",
    purpose: "client",
    level: supportedLevel,
  });
  const results = await Promise.all(servers.map((server) => connectAll(env, server, hello, timeoutMs)));
  await Promise.all(results.map((result) => result.ok && result.end.close()));
  const failures = results.flatMap((result) => (result.ok ? [] : result));
  const failure =
    failures.length === results.length ? failures[0] : failures.find(({ reason }) => reason === "refused");
  if (failure !== undefined)
    throw new KvraftError("USAGE", `Cannot make a URL for the load balancer ${host}: ${failure.text}`);
}
