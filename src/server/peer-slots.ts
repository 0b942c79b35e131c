import type { ConnectionInfo } from "../native/connection-info.ts";
import type { NodeId } from "../raft/types.ts";
import type { Connection } from "../rpc/connection.ts";
import type { HelloPurpose } from "../rpc/hello.ts";
import { connectionsOfOneKindMax, formConnectionsMax, unadmittedConnectionsMax } from "./server-limits.ts";

/** A process that has connected as a peer. */
export interface SlotApplicant {
  readonly nodeId: NodeId;
  readonly purpose: HelloPurpose;
  /**
   * Whether the connecting process has passed the check for a copied or rolled-back data folder
   * (replica/boots/admission.ts).
   */
  readonly isAdmitted: boolean;
  readonly isMember: boolean;
}

/**
 * Limits the incoming connections of peers, so that a process posing as a peer cannot use up all connections.
 *
 * When a peer exceeds its limit, this class closes the peer's oldest connection, which has probably hung.
 */
export class PeerSlots {
  /**
   * The incoming connections of peers, in groups, oldest first. Connections are in the same group if they have the same node
   * id, purpose and `isAdmitted`. When a group has too many connections, its oldest one is closed.
   *
   * `isAdmitted` says whether this node has checked and accepted the peer's data folder. A server that runs on a copy of a
   * member's folder has that member's node id, but fails the check. So its connections form a separate group, and cannot
   * cause the real member's connections to be closed.
   */
  readonly #byGroup = new Map<string, Connection<ConnectionInfo>[]>();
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
    const group = `${nodeId} ${purpose} ${isAdmitted}`;
    const connections = this.#byGroup.get(group) ?? [];
    this.#byGroup.set(group, connections);
    this.#groups.set(connection, group);
    connections.push(connection);
    if (connections.length > (isAdmitted ? connectionsOfOneKindMax : unadmittedConnectionsMax))
      connections.shift()!.close("newer connections of the same node have taken its place");
    return undefined;
  }

  /** Unregisters a closed connection, which frees its place in the connection limits. */
  gone(connection: Connection<ConnectionInfo>): void {
    if (isBeforeMembership(connection.context?.purpose)) this.#formCount--;
    this.#unknown.delete(connection);
    const group = this.#groups.get(connection);
    if (group === undefined) return;
    this.#groups.delete(connection);
    const left = this.#byGroup.get(group)?.filter((other) => other !== connection) ?? [];
    if (left.length > 0) this.#byGroup.set(group, left);
    else this.#byGroup.delete(group);
  }
}

/** Whether a connection is for forming or joining a cluster. Such connections share one limit. */
function isBeforeMembership(purpose: HelloPurpose | undefined): boolean {
  return purpose === "form" || purpose === "join";
}
