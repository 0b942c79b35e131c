import { parseFindableAddress } from "../address/address.ts";
import type { NodeId } from "../raft/types.ts";
import type { Replica } from "../replica/replica.ts";
import { type Hello, noId } from "../rpc/hello.ts";
import type { Greeting } from "../rpc/listener.ts";
import { minSupportedLevel, minSupportedRelease } from "../wire/feature-level.ts";

/**
 * Checks a hello (a connection's handshake). Returns why this server refuses it, or undefined. The main rules are:
 *
 * - A hello must not name a feature level below `minSupportedLevel`. Those for joining and forming name none.
 * - A client must not name a cluster other than this server's.
 * - A peer must name this cluster, support the cluster's feature level, and not be a removed node.
 * - A hello for forming a cluster (purpose `form`) may name any cluster. Only the number of such connections is limited.
 */
export function helloRefusalOf(hello: Hello, replica: Replica | undefined): Greeting["refusal"] {
  const own = replica?.identity.clusterId ?? noId;
  const isForeign = hello.clusterId !== noId && hello.clusterId !== own;
  if ((hello.role === "client") !== (hello.purpose === "client"))
    return { code: "role", text: `A ${hello.role} does not connect for ${hello.purpose}` };
  if (hello.role === "client" && (hello.level ?? Infinity) < minSupportedLevel) return tooOld(hello);
  if (hello.purpose === "form") return undefined;
  if (own !== noId && isForeign)
    return { code: "cluster", text: `This is cluster ${own}, not ${hello.clusterId}; check the addresses` };
  if (hello.role === "client" || hello.purpose === "join") return undefined;
  if (replica === undefined)
    return { code: "state", text: "This server is still waiting for the others to form the cluster" };
  for (const address of [hello.address, hello.clientAddress])
    if (address !== undefined && parseFindableAddress(address) === undefined)
      return {
        code: "node",
        text: `Other nodes cannot find node ${hello.nodeId} at ${address}; set its ip`,
      };
  if (hello.nodeId === replica.identity.nodeId)
    return {
      code: "node",
      text: `This is node ${hello.nodeId} itself; another member is listed at its address`,
    };
  const wasMember = hello.clusterId === own && (hello.memberAt ?? Infinity) < replica.driver.applied.index;
  const isForgotten = wasMember && replica.members.mayHaveForgotten(hello.nodeId);
  if (replica.members.isRemoved(hello.nodeId) || isForgotten)
    return { code: "removed", text: `Node ${hello.nodeId} was removed from cluster ${own}` };
  if (hello.clusterId !== own || !replica.acceptsPeer(hello.nodeId))
    return { code: "node", text: `Node ${hello.nodeId} is not a member of cluster ${own}` };
  const level = replica.machine.featureLevel;
  if ((hello.level ?? 1) < level) {
    const text = `Cluster ${own} has level ${level}, and node ${hello.nodeId} supports less; upgrade that server`;
    return { code: "level", text };
  }
  // The code "level" would end the peer, and with it a cluster in which only this member has been upgraded.
  if ((hello.level ?? 1) < minSupportedLevel || hello.start === undefined) return tooOld(hello);
  return replica.boots.refusalOf(hello.nodeId as NodeId, hello.start.boot.id);
}

function tooOld({ role }: Hello): Greeting["refusal"] {
  return { code: "version", text: `This ${role} is too old; upgrade it to ${minSupportedRelease} or later` };
}
