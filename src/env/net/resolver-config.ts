import { isIp, withoutFinalDot } from "../../address/address.ts";

/** The settings of resolv.conf(5) that decide how a name is looked up. */
export interface ResolverConfig {
  /** The name servers, in the order in which they are asked. At least one. */
  readonly servers: readonly string[];
  /** The search list, without final dots. The root domain is "". */
  readonly domains: readonly string[];
  /** A name with at least this many dots is tried as it is before the search list. */
  readonly dotsMin: number;
  /** How long one server may take for its answer. */
  readonly timeoutMs: number;
  /** How often the list of servers is gone through. */
  readonly attempts: number;
  /** The words of all `options` lines, such as `rotate`. */
  readonly options: ReadonlySet<string>;
}

/** MAXNS of resolv.conf(5). */
const serversMax = 3;

/** Parses the text of resolv.conf. Like the C library, it skips what it does not know, and caps the numbers. */
export function parseResolverConfig(
  file: string,
  environment: Readonly<Record<string, string | undefined>> = {},
  ownName = "",
): ResolverConfig {
  const servers: string[] = [];
  const options: string[] = [];
  let domains = ownName.includes(".") ? [ownName.slice(ownName.indexOf(".") + 1)] : [];
  for (const line of file.split("\n")) {
    if (/^\s/.test(line)) continue;
    const [keyword, first, ...more] = wordsOf(line.replace(/[#;].*/, ""));
    if (first === undefined) continue;
    if (keyword === "nameserver" && isIp(first)) servers.push(first);
    else if (keyword === "search") domains = [first, ...more];
    else if (keyword === "domain") domains = [first];
    else if (keyword === "options") options.push(first, ...more);
  }
  if (environment["LOCALDOMAIN"] !== undefined) domains = wordsOf(environment["LOCALDOMAIN"]);
  options.push(...wordsOf(environment["RES_OPTIONS"] ?? ""));
  const numberOf = (name: string, otherwise: number, least: number, most: number) => {
    const given = options.flatMap((word) => new RegExp(`^${name}:(\\d+)`).exec(word)?.[1] ?? []).at(-1);
    return Math.max(least, Math.min(Number(given ?? otherwise), most));
  };
  return {
    servers: servers.length === 0 ? ["127.0.0.1"] : servers.slice(0, serversMax),
    domains: domains.map((domain) => domain.replace(/^\.|\.$/g, "")),
    dotsMin: numberOf("ndots", 1, 0, 15),
    timeoutMs: 1000 * numberOf("timeout", 5, 1, 30),
    attempts: numberOf("attempts", 2, 1, 5),
    options: new Set(options),
  };
}

/**
 * Returns the DNS names to try for `host`, in order. Example: with `search a.org`, the host `db` gives `db.a.org` and `db`,
 * and the host `db.b` gives `db.b` and `db.b.a.org`.
 */
export function namesToAsk({ domains, dotsMin, options }: ResolverConfig, host: string): string[] {
  if (host.endsWith(".")) return [withoutFinalDot(host)];
  const inDomains = domains.map((domain) => (domain === "" ? host : `${host}.${domain}`));
  const dots = host.split(".").length - 1;
  const asItIs = dots === 0 && domains.length > 0 && options.has("no-tld-query") ? [] : [host];
  return [...new Set(dots >= dotsMin ? [...asItIs, ...inDomains] : [...inDomains, ...asItIs])];
}

function wordsOf(text: string): string[] {
  return text.match(/\S+/g) ?? [];
}
