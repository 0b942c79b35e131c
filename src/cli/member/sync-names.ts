/** What DNS tells `member sync` about its endpoints. In Kubernetes, a pod has a name only while it has an address. */

import { type Address, formatAddress, isIp } from "../../address/address.ts";
import { KVError } from "../../client/kv-error.ts";
import { codeOf } from "../../env/error-code.ts";
import { isNoSuchHost } from "../../env/net/dns-question.ts";
import { fullServiceName, lookUpAddresses } from "../../env/net/resolver.ts";
import { isSurplus, type SyncGoal } from "./sync-plan.ts";

/** A name is absent only if DNS says so, and unknown if DNS fails. */
type NameState = "present" | "absent" | "unknown";

/** The addresses of the servers, by the state of their host names. */
export type ServerNames = Readonly<Record<"present" | "unknown", readonly string[]>>;

const askEveryMs = 500;

/** A name server that fails is asked again until `timeoutMs` has passed. */
export async function lookUpServers(servers: readonly Address[], timeoutMs: number): Promise<ServerNames> {
  const endMs = performance.now() + timeoutMs;
  const states = await Promise.all(
    servers.map(({ host }) => (isIp(host) ? "present" : stateOf(fullServiceName(host), endMs))),
  );
  const withState = (state: NameState): string[] =>
    servers.filter((_, at) => states[at] === state).map(formatAddress);
  return { present: withState("present"), unknown: withState("unknown") };
}

/** Throws a KVError if DNS has failed for a surplus server. Call this if no member's list rules that server out. */
export function refuseUnknownSurplus(goal: SyncGoal, { unknown }: ServerNames): void {
  const address = unknown.find((each) => isSurplus(goal, each));
  if (address === undefined) return;
  throw new KVError(
    "not-done",
    "Unreachable",
    `Cannot sync the members: DNS fails for ${address}, and no list of members shows whether that server is a voter; ` +
      'repair DNS, and try again. With the Helm chart, "memberSync: false" lets an upgrade pass that keeps replicas',
  );
}

async function stateOf(host: string, endMs: number): Promise<NameState> {
  do {
    const lookup = lookUpAddresses(host);
    const ended = Promise.withResolvers<NameState>();
    const timer = setTimeout(() => ended.resolve("unknown"), Math.max(0, endMs - performance.now()));
    try {
      return await Promise.race([lookup.addresses.then((): NameState => "present"), ended.promise]);
    } catch (error) {
      if (isNoSuchHost(String(codeOf(error)))) return "absent";
    } finally {
      clearTimeout(timer);
      lookup.cancel();
    }
    await Bun.sleep(askEveryMs);
  } while (performance.now() < endMs);
  return "unknown";
}
