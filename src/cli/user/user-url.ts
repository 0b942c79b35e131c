/** The URL that gives an application its servers, its login and its CAs. */
import { type Address, parseAddress } from "../../address/address.ts";
import { tryConnect } from "../../client/client-ends.ts";
import type { ClientUrl } from "../../client/client-url.ts";
import { TlsFiles } from "../../env/crypto/tls-files.ts";
import { KvraftError } from "../../lib/error.ts";
import type { Client, Context, Settings } from "../context.ts";
import { jsonLine } from "../output/output.ts";
import { keepOutputPrivate } from "../output/secret-output.ts";
import type { Target } from "../target.ts";
import { checkCertifiedHost } from "./load-balancer.ts";

/**
 * Returns the cluster's URL without a login, and prepares stdout for a secret. Call it before any change, because it throws
 * if the URL would not work, or if all users could read it.
 */
export async function clusterUrlOf(
  context: Context,
  target: Target,
  client: Client,
  loadBalancer: Address | undefined,
): Promise<ClientUrl> {
  keepOutputPrivate(context, "a URL");
  const url = await urlOfMembers(target, client);
  if (loadBalancer === undefined) return url;
  await checkCertifiedHost(url, loadBalancer, target);
  return { ...url, servers: [loadBalancer] };
}

export async function urlOfMembers(target: Target, client: Client): Promise<ClientUrl> {
  const { keyHolder, tls, timeoutMs } = target;
  const listed = (await client.members()).members.flatMap(({ address }) => parseAddress(address) ?? []);
  const servers = listed.length > 0 ? listed : target.servers;
  if (keyHolder !== undefined && keyHolder.ownTls === undefined)
    return { servers, tls: { ca: keyHolder.exportCa() } };
  if ((keyHolder ?? tls) === undefined) return { servers };
  const noCa = (why: string) =>
    new KvraftError(
      "USAGE",
      `Cannot make a URL: ${why}; give the CA of the servers' certificates with --cacert`,
    );
  if (tls?.insecureSkipVerify) throw noCa("this command trusts any server");
  const ca = tls?.ca && new TlsFiles({ ca: tls.ca }).context.options.ca!.join("\n");
  const trusted = ca ? { ca } : {};
  // The key's holder has verified the derived certificate, and not the one that the application will see.
  if (keyHolder !== undefined && keyHolder.ownTls?.clientAuth !== "required") {
    const results = await Promise.all(servers.map((server) => tryConnect(server, timeoutMs, trusted)));
    await Promise.all(results.map((result) => result.ok && result.end.close()));
    const failures = results.flatMap((result) => (result.ok ? [] : result.text));
    if (failures.length === results.length) throw noCa(failures[0]!);
  }
  return { servers, tls: trusted };
}

/** A script for the REPL gets the URL too, unlike a confirmation, because nothing can show its password again. */
export function printUrl({ stdout }: Context, { format }: Settings, url: string): void {
  stdout.write(format === "json" ? jsonLine({ ok: true, url }) : `${url}\n`);
}
