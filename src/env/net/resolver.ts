import { withoutFinalDot } from "../../address/address.ts";
import { BunClock } from "../bun-clock.ts";
import { nodeFs, nodeOs } from "../node-modules.ts";
import { Scope, Task } from "../tasks/scope.ts";
import { askServer, type DnsAnswer, isNoSuchHost } from "./dns-question.ts";
import { namesToAsk, parseResolverConfig, type ResolverConfig } from "./resolver-config.ts";

/**
 * If a name server is silent for this many ms, the next one is asked, too. The timeout of resolv.conf, 5 s by default, is
 * longer than a dial or a whole command may take.
 */
const nextServerMs = 400;

/** For the option `rotate`. It begins at random, so that short processes spread their questions, too. */
let rotation = Math.floor(Math.random() * 6);

/** A lookup in progress. `addresses` rejects with an error that has a `code`, such as ENOTFOUND. */
export interface Lookup {
  readonly addresses: Promise<readonly string[]>;
  cancel(): void;
}

/**
 * Resolves a host name: first in /etc/hosts, then as /etc/resolv.conf says. Neither file is cached.
 *
 * Avoids getaddrinfo, which runs in the same thread pool as file writes. That pool has one thread per processor, so a few
 * hanging lookups could block all disk syncs. Further sources in nsswitch.conf, such as mDNS, are left to
 * system-resolver.ts.
 */
export function lookUpAddresses(host: string): Lookup {
  const listed = hostsOf(textOf("/etc/hosts"), host);
  if (listed.length > 0) return { addresses: Promise.resolve(listed), cancel: () => {} };
  return new DnsLookup(host, systemConfig());
}

/**
 * In a pod, completes a name that ends in `.svc` with the cluster's domain. Returns any other name as it is. The cluster's
 * DNS answers for the full name by itself, whereas the rest of the search list fails if its upstream servers do.
 */
export function fullServiceName(host: string): string {
  if (!host.endsWith(".svc") || hostsOf(textOf("/etc/hosts"), host).length > 0) return host;
  // The kubelet begins the search list with NAMESPACE.svc.DOMAIN, svc.DOMAIN and DOMAIN.
  const [, services, domain] = systemConfig().domains;
  return services === `svc.${domain}` ? `${host}.${domain}.` : host;
}

function systemConfig(): ResolverConfig {
  return parseResolverConfig(textOf("/etc/resolv.conf"), process.env, nodeOs().hostname());
}

/** Returns the addresses that a hosts file contains for a name. */
export function hostsOf(file: string, host: string): string[] {
  const wanted = withoutFinalDot(host.toLowerCase());
  const lines = file.split("\n").map((line) => line.replace(/#.*/, "").trim().toLowerCase().split(/\s+/));
  return [...new Set(lines.flatMap(([address, ...names]) => (names.includes(wanted) ? [address!] : [])))];
}

/** One lookup by DNS: each name of the search list at each name server. After `cancel`, `addresses` never settles. */
export class DnsLookup implements Lookup {
  readonly addresses: Promise<readonly string[]>;
  readonly #host: string;
  readonly #config: ResolverConfig;
  /** The servers for the next name. The one that has answered last comes first, so a silent one delays only one name. */
  #servers: readonly string[] = [];
  /** Whether an answer was taken while an earlier server still had time for its own. */
  #hasOvertaken = false;
  readonly #scope = new Scope(new BunClock());

  constructor(host: string, config: ResolverConfig) {
    this.#host = host;
    this.#config = config;
    this.addresses = this.#run();
  }

  cancel(): void {
    this.#scope.close();
  }

  async #run(): Promise<readonly string[]> {
    const { servers, options, timeoutMs } = this.#config;
    const first = options.has("rotate") ? rotation++ % servers.length : 0;
    const inOrder = [...servers.slice(first), ...servers.slice(0, first)];
    let answer = await this.#search(inOrder, nextServerMs);
    // A slow server may know a name that the next one does not know, so it gets its full time before the lookup fails.
    if (typeof answer === "string" && this.#hasOvertaken) answer = await this.#search(inOrder, timeoutMs);
    if (typeof answer !== "string") return answer;
    throw Object.assign(new Error(`Cannot look up ${this.#host}: ${answer}`), { code: answer });
  }

  async #search(servers: readonly string[], patienceMs: number): Promise<DnsAnswer> {
    this.#servers = servers;
    let failure = "ENOTFOUND";
    for (const name of namesToAsk(this.#config, this.#host)) {
      // Like the C library, leave the search list when no server answers, but still try the name as it is.
      if (["ETIMEOUT", "ECONNREFUSED"].includes(failure) && name !== this.#host) continue;
      const answer = await this.#ask(name, patienceMs);
      if (typeof answer !== "string") return answer;
      if (!isNoSuchHost(answer)) failure = answer;
    }
    return failure;
  }

  async #ask(name: string, patienceMs: number): Promise<DnsAnswer> {
    for (let attempt = 1; ; attempt++) {
      const answer = await this.#askEach(name, patienceMs);
      if (typeof answer !== "string" || isNoSuchHost(answer) || attempt >= this.#config.attempts)
        return answer;
    }
  }

  /** Asks the servers in turn: the next one when one has failed, or is silent for `patienceMs`. The first answer counts. */
  #askEach(name: string, patienceMs: number): Promise<DnsAnswer> {
    const { promise, resolve } = Promise.withResolvers<DnsAnswer>();
    const servers = this.#servers;
    const open = new Set<number>();
    let askedCount = 0;
    let failure = "ETIMEOUT";
    const scope = new Scope(this.#scope);
    const askNext = new Task(scope, () => {
      const at = askedCount++;
      const server = servers[at]!;
      open.add(at);
      const answered = (answer: DnsAnswer) => {
        open.delete(at);
        if (typeof answer !== "string" || isNoSuchHost(answer)) {
          this.#hasOvertaken ||= [...open].some((other) => other < at);
          if (at > 0) this.#servers = [server, ...servers.filter((other) => other !== server)];
          return resolve(answer);
        }
        // A server that has failed for this name may still answer for the next one. Keep its code, so the search goes on.
        if (answer !== "ETIMEOUT" && (answer !== "ECONNREFUSED" || failure === "ETIMEOUT")) failure = answer;
        if (askedCount < servers.length) askNext.run();
        else if (open.size === 0) resolve(failure);
      };
      askServer(scope, server, name, this.#config, answered);
      return askedCount < servers.length ? patienceMs : undefined;
    });
    askNext.run();
    return promise.finally(() => scope.close());
  }
}

function textOf(path: string): string {
  try {
    return nodeFs().readFileSync(path, "utf8");
  } catch {
    // Both /etc/hosts and /etc/resolv.conf are optional. A missing file counts as an empty one.
    return "";
  }
}
