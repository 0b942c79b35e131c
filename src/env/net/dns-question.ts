import { codeOf } from "../error-code.ts";
import { nodeDns } from "../node-modules.ts";
import { Scope, Task } from "../tasks/scope.ts";
import type { ResolverConfig } from "./resolver-config.ts";

/** When a question has its IPv4 addresses, it waits at most this many ms for the IPv6 addresses, and vice versa. */
const otherKindMs = 50;

/** The addresses of a name (at least one), or an error code such as ENOTFOUND. */
export type DnsAnswer = readonly string[] | string;

/** Whether a server has said that the name has no address. Any other code means that the server has failed. */
export function isNoSuchHost(answer: DnsAnswer): boolean {
  return answer === "ENOTFOUND" || answer === "ENODATA";
}

/**
 * Asks one server once for the IPv4 and IPv6 addresses of a name. One kind is enough, because some servers answer only one.
 * Calls `done` once and later, unless `parent` closes first.
 */
export function askServer(
  parent: Scope,
  server: string,
  name: string,
  { timeoutMs, options }: ResolverConfig,
  done: (answer: DnsAnswer) => void,
): void {
  // The runtime's resolver reads the option `use-vc` itself, and repeats a truncated answer over TCP.
  const resolver = new (nodeDns().Resolver)({ timeout: timeoutMs, tries: 1 });
  const unasked: ("resolve4" | "resolve6")[] = options.has("no-aaaa")
    ? ["resolve4"]
    : ["resolve4", "resolve6"];
  const found: string[] = [];
  const codes: string[] = [];
  let openCount = unasked.length;
  const scope = new Scope(parent);
  scope.onClose(() => resolver.cancel());
  const end = new Task(scope, () => {
    if (openCount > 0) codes.push("ETIMEOUT");
    scope.close();
    done(found.length > 0 ? found : (codes.find((code) => !isNoSuchHost(code)) ?? "ENOTFOUND"));
  }).start(timeoutMs);
  const askNext = () => {
    const kind = unasked.shift();
    if (kind === undefined) return;
    resolver[kind](name, (error: unknown, addresses: readonly string[] | undefined) => {
      if (scope.isClosed) return;
      if (error) codes.push(dnsCodeOf(error));
      else found.push(...(addresses ?? []));
      if (--openCount === 0) return end.restart(0);
      if (found.length > 0) end.restart(otherKindMs);
      askNext();
    });
  };
  try {
    resolver.setServers([server]);
    askNext();
    if (!options.has("single-request") && !options.has("single-request-reopen")) askNext();
  } catch (error) {
    codes.push(dnsCodeOf(error));
    end.restart(0);
  }
}

/** Returns the code of `error` without the prefix `DNS_`, so `DNS_ENOTFOUND` becomes `ENOTFOUND`. */
export function dnsCodeOf(error: unknown): string {
  return String(codeOf(error) ?? error).replace(/^DNS_/, "");
}
