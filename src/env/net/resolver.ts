import { Resolver as DnsResolver } from "node:dns";
import { readFileSync } from "node:fs";

/** The timeout of one DNS query, in ms. The lookup fails after `attemptsMax` attempts. */
const answerMsMax = 1500;
const attemptsMax = 2;
/** When a DNS lookup has its IPv4 addresses, it waits at most this many ms for the IPv6 addresses, and vice versa. */
const otherKindMs = 50;

/** A lookup in progress. `addresses` rejects with an error that has a `code`, such as ENOTFOUND. */
export interface Lookup {
  readonly addresses: Promise<readonly string[]>;
  cancel(): void;
}

/**
 * Resolves a host name: first in /etc/hosts, then with the DNS servers in /etc/resolv.conf. Neither file is cached.
 *
 * Avoids getaddrinfo, which runs in the same thread pool as file writes. That pool has one thread per processor, so a few
 * hanging lookups could block all disk syncs. The drawback is that further sources in nsswitch.conf, such as mDNS, are
 * ignored.
 */
export function lookUpAddresses(host: string): Lookup {
  const resolver = new DnsResolver({ timeout: answerMsMax, tries: attemptsMax });
  return { addresses: addressesOf(resolver, host), cancel: () => resolver.cancel() };
}

async function addressesOf(resolver: DnsResolver, host: string): Promise<readonly string[]> {
  const listed = hostsOf(textOf("/etc/hosts"), host);
  if (listed.length > 0) return listed;
  let failure: unknown;
  for (const name of namesToAsk(textOf("/etc/resolv.conf"), host))
    try {
      return await ask(resolver, name);
    } catch (error) {
      failure = error;
      if (!isNoSuchHost(error)) break;
    }
  throw failure;
}

/** Returns the addresses that a hosts file contains for a name. */
export function hostsOf(file: string, host: string): string[] {
  const wanted = host.toLowerCase();
  const lines = file.split("\n").map((line) => line.replace(/#.*/, "").trim().toLowerCase().split(/\s+/));
  return [...new Set(lines.flatMap(([address, ...names]) => (names.includes(wanted) ? [address!] : [])))];
}

/**
 * Returns the DNS names to try for `host`, in order, using the search domains in `file` (the text of resolv.conf). Example:
 * with `search a.org`, the host `db` gives `db.a.org` and `db`, and the host `db.b` gives `db.b` and `db.b.a.org`.
 */
export function namesToAsk(file: string, host: string): string[] {
  const search = [...file.matchAll(/^(?:search|domain)[ \t]+(.*)$/gm)].at(-1)?.[1]?.trim() ?? "";
  const domains = search === "" ? [] : search.split(/\s+/);
  const dotsMin = Number(/^options[ \t].*\bndots:(\d+)/m.exec(file)?.[1] ?? 1);
  const inDomains = domains.map((domain) => `${host}.${domain}`);
  const dots = host.split(".").length - 1;
  return dots >= dotsMin ? [host, ...inDomains] : [...inDomains, host];
}

/** Queries IPv4 and IPv6 addresses in parallel. Succeeds if either query does, because some DNS servers answer only one. */
function ask(resolver: DnsResolver, name: string): Promise<readonly string[]> {
  return new Promise((resolve, reject) => {
    const found: string[] = [];
    const failures: unknown[] = [];
    let openCount = 2;
    const ended = (error: unknown, addresses: readonly string[] | undefined) => {
      openCount--;
      found.push(...(addresses ?? []));
      if (addresses === undefined) failures.push(error);
      if (openCount > 0 && found.length > 0) setTimeout(() => resolve(found), otherKindMs);
      else if (openCount === 0 && found.length > 0) resolve(found);
      else if (openCount === 0) reject(failures.find((failure) => !isNoSuchHost(failure)) ?? failures[0]);
    };
    resolver.resolve4(name, ended);
    resolver.resolve6(name, ended);
  });
}

function isNoSuchHost(error: unknown): boolean {
  const code = error instanceof Error && "code" in error ? String(error.code) : "";
  return code === "ENOTFOUND" || code === "ENODATA";
}

function textOf(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    // Both /etc/hosts and /etc/resolv.conf are optional. A missing file counts as an empty one.
    return "";
  }
}
