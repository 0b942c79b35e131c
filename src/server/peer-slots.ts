import type { ConnectionInfo } from "../protocols/native/connection-info.ts";
import type { NodeId } from "../raft/types.ts";
import type { Connection } from "../rpc/connection.ts";
import type { HelloPurpose } from "../rpc/hello.ts";
import { connectionsOfOneKindMax, formConnectionsMax, unadmittedConnectionsMax } from "./server-limits.ts";

/** A process that has connected as a peer. */
export interface SlotApplicant {
  readonly nodeId: NodeId;
  readonly purpose: HelloPurpose;
  /**
   * Whether the connecting process has passed the check for a copied or rolled-back data directory
   * (replica/boots/admission.ts). The check runs over its first connections, so the answer changes while they are open.
   */
  readonly isAdmitted: () => boolean;
  readonly isMember: boolean;
}

/**
 * Limits the incoming connections of peers, so that a process posing as a peer cannot use up all connections.
 *
 * When a peer exceeds its limit, this class closes the peer's oldest connection, which has probably hung.
 */
export class PeerSlots {
  /** The incoming connections of peers, oldest first, grouped by node id and purpose. */
  readonly #byGroup = new Map<string, Map<Connection<ConnectionInfo>, SlotApplicant>>();
  readonly #groups = new Map<Connection<ConnectionInfo>, string>();
  /**
   * The connections of nodes that were not members when they connected. `admit` limits their total number to `unknownMax`.
   */
  readonly #unknown = new Set<Connection<ConnectionInfo>>();
  #formCount = 0;

  /**
   * Registers a peer's new connection, and closes that peer's oldest one if it now has too many. Returns the reason if
   * the new connection must be refused, else undefined.
   */
  admit(
    connection: Connection<ConnectionInfo>,
    applicant: SlotApplicant,
    unknownMax: number,
  ): string | undefined {
    const { nodeId, purpose, isAdmitted, isMember } = applicant;
    if (isBeforeMembership(purpose)) {
      if (this.#formCount >= formConnectionsMax)
        return `${formConnectionsMax} servers ask about forming a cluster already`;
      this.#formCount++;
      return undefined;
    }
    if (!isMember && this.#unknown.size >= unknownMax)
      return `${unknownMax} connections of nodes that are not members are open already`;
    if (!isMember) this.#unknown.add(connection);
    const group = `${nodeId} ${purpose}`;
    const connections = this.#byGroup.get(group) ?? new Map<Connection<ConnectionInfo>, SlotApplicant>();
    this.#byGroup.set(group, connections);
    this.#groups.set(connection, group);
    connections.set(connection, applicant);
    // A copy of a member's directory has the member's node id. It is counted apart, so that it cannot evict the member.
    const alike = [...connections].filter(([, other]) => other.isAdmitted() === isAdmitted());
    for (const [oldest] of alike.slice(
      0,
      -(isAdmitted() ? connectionsOfOneKindMax : unadmittedConnectionsMax),
    )) {
      connections.delete(oldest);
      oldest.close("newer connections of the same node have replaced it");
    }
    return undefined;
  }

  /** Unregisters a closed connection, which frees its place in the connection limits. */
  gone(connection: Connection<ConnectionInfo>): void {
    if (isBeforeMembership(connection.context?.purpose)) this.#formCount--;
    this.#unknown.delete(connection);
    const group = this.#groups.get(connection);
    if (group === undefined) return;
    this.#groups.delete(connection);
    const connections = this.#byGroup.get(group);
    connections?.delete(connection);
    if (connections?.size === 0) this.#byGroup.delete(group);
  }
}

/** Whether a connection is for forming or joining a cluster. Such connections share one limit. */
function isBeforeMembership(purpose: HelloPurpose | undefined): boolean {
  return purpose === "form" || purpose === "join";
}
