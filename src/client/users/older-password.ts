import { formatAddress } from "../../address/address.ts";
import { adminCalls } from "../../api/admin-calls.ts";
import { askOnce } from "../../api/call.ts";
import { isDenial } from "../../api/call-reply.ts";
import type { AskedMember } from "../../api/calls/users.ts";
import { clusterRoleOf } from "../../api/cluster-role.ts";
import type { NodeStatus } from "../../api/status.ts";
import type { ClientCore } from "../client-core.ts";
import { statusThroughMember } from "../cluster/status-through-member.ts";
import { KVError } from "../kv-error.ts";

/** Who has used the older password of a rotation, as far as this cluster knows. */
export interface OlderPassword {
  readonly members: readonly AskedMember[];
  /** The clusters at other sites. They have the same users, and were not asked. */
  readonly otherSites: readonly { readonly role: "primary" | "standby"; readonly address: string }[];
}

/** The timeout of one attempt, in ms. It allows for the second that the server itself waits for the other members. */
const attemptMs = 3_000;
const action = "ask who uses the older password";

export async function askOlderPassword(core: ClientCore, user: string): Promise<OlderPassword> {
  const nodes = await statusThroughMember(core);
  return { members: await askMembers(core, nodes, user), otherSites: otherSitesOf(nodes) };
}

/** Any member of a recent release asks all others. The leader comes first, because it reaches a majority. */
async function askMembers(
  core: ClientCore,
  nodes: readonly NodeStatus[],
  user: string,
): Promise<AskedMember[]> {
  const errors = new Map<NodeStatus, string>();
  const timeoutMs = Math.min(attemptMs, core.timeoutMs);
  const ends = new Map(core.search.ends.map((end) => [formatAddress(end.address), end]));
  for (const node of nodes.toSorted((a, b) => Number(b.role === "leader") - Number(a.role === "leader"))) {
    const end = ends.get(node.address);
    if (end === undefined || !node.reachable) continue;
    const reply = await askOnce(end, adminCalls.passwordUses, { type: "cluster", user }, timeoutMs);
    core.checkOpen(action);
    if (reply.kind === "answer") return reply.payload;
    if (isDenial(reply)) throw new KVError("refused", reply.code, `Cannot ${action}: ${reply.text}`);
    const isOld = reply.code === "NoKeyValue";
    errors.set(node, isOld ? `it is older than version ${adminCalls.passwordUses.since}` : reply.text);
  }
  return nodes.map((node) => ({
    name: node.name ?? "",
    address: node.address,
    error: errors.get(node) ?? "it does not answer",
  }));
}

function otherSitesOf(nodes: readonly NodeStatus[]): OlderPassword["otherSites"] {
  const { role, other, standbys = [] } = clusterRoleOf(nodes) ?? {};
  return [
    ...(other === undefined || role === "primary"
      ? []
      : [{ role: "primary", address: other.address } as const]),
    ...standbys.map(({ address }) => ({ role: "standby", address }) as const),
  ];
}
