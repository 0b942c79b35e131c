import { canonicalHost, isIp } from "../../address/address.ts";
import { BunClock } from "../bun-clock.ts";
import type { Certificate } from "../crypto/tls.ts";
import { withTimeout } from "../tasks/waits.ts";
import { lookUpAddresses } from "./resolver.ts";

const lookupMsMax = 3_000;

/**
 * Whether a certificate is for the address from which its owner dials, by etcd's rule: it names no host at all, or has the
 * address, or a name that resolves to it, or a name to which it resolves. Returns a promise only if it must ask the DNS.
 */
export function isCertifiedAddress(certificate: Certificate, remoteIp: string): boolean | Promise<boolean> {
  const ip = canonicalHost(remoteIp);
  if (certificate.hosts.length === 0 || certificate.covers(ip)) return true;
  if ((ip === "127.0.0.1" || ip === "::1") && certificate.covers("localhost")) return true;
  const names = certificate.hosts.filter((host) => !isIp(host) && host !== "localhost");
  return names.length > 0 && isInDns(names, ip);
}

async function isInDns(names: readonly string[], ip: string): Promise<boolean> {
  const reverse = new (await import("node:dns")).promises.Resolver();
  const lookups = names.filter((name) => !name.startsWith("*")).map(lookUpAddresses);
  // As in etcd, a wildcard stands for any number of labels here.
  const isListed = (found: string): boolean =>
    names.some((name) => (name.startsWith("*.") ? found.endsWith(name.slice(1)) : found === name));
  const answers = [
    ...lookups.map(async ({ addresses }) => (await addresses).map(canonicalHost).includes(ip)),
    (async () => (await reverse.reverse(ip)).some(isListed))(),
  ];
  const found = Promise.any(answers.map(async (answer) => (await answer) || Promise.reject()));
  const isFound = await withTimeout(new BunClock(), lookupMsMax, found).catch(() => false);
  for (const lookup of [...lookups, reverse]) lookup.cancel();
  return isFound === true;
}
