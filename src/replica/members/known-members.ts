import type { StateReader } from "../../kv/state-reader.ts";
import type { Raft } from "../../raft/raft.ts";
import type { NodeId } from "../../raft/types.ts";
import { decodeLogMembers } from "../datadir/data-directory.ts";
import type { MemberContext } from "../member-context.ts";
import type { PeerAddress } from "../peers/peers.ts";
import type { Member } from "./members.ts";
import { type Members, noMembers, removedMax, wasRemoved } from "./members.ts";

interface Neighbours extends MemberContext {
  readonly raft: Raft;
  readonly machine: StateReader;
  readonly late: () => {
    readonly addresses: Record<"addressOf" | "clientAddressOf", (member: Member) => string>;
  };
}

/**
 * The members as this node knows them: those in the configuration that Raft uses now (`inForce`), and those in the
 * applied state (`stored`).
 */
export class KnownMembers {
  readonly #replica: Neighbours;
  /** The members in the last configuration entry that was applied. This configuration is committed. */
  #applied: Members = noMembers;
  /**
   * The sender of a snapshot, as an extra peer to dial. A node that is far behind may not have the leader in its list of
   * members. It must still dial the leader to fetch the snapshot, which contains the newer list.
   */
  #source: PeerAddress | undefined;

  constructor(replica: Neighbours) {
    this.#replica = replica;
    this.#applied = this.stored;
  }

  /** Whether the cluster has a single member, and expects no other. */
  get isAlone(): boolean {
    return this.inForce.list.length === 1 && this.inForce.reserved.length === 0;
  }

  /** The members in the configuration that the Raft core uses now. This configuration may not be committed yet. */
  get inForce(): Members {
    // The cast is safe: Raft returns the object that `decodeConfiguration` has made, which is a `Members`.
    return this.#replica.raft.configuration as Members;
  }

  /** The list of members that the state machine has stored. Throws a KvraftError when it cannot be read. */
  get stored(): Members {
    return storedMembers(this.#replica.machine, this.#replica.config.dataDir);
  }

  /** The nodes that this node dials, with their addresses. */
  get others(): readonly PeerAddress[] {
    const [{ addresses }, { nodeId }] = [this.#replica.late(), this.#replica.identity];
    const others: PeerAddress[] = this.inForce.list
      .filter((member) => member.nodeId !== nodeId)
      .map((member) => ({ ...member, address: addresses.addressOf(member) }));
    if (this.#source !== undefined && !this.isMember(this.#source.nodeId)) others.push(this.#source);
    return others;
  }

  /** Whether the node is a member in the configuration that the Raft core uses now. */
  isMember(nodeId: NodeId): boolean {
    return this.inForce.list.some((member) => member.nodeId === nodeId);
  }

  /**
   * Whether this node is a member in the last configuration that it has applied. On a new server, this is false until the
   * server has applied the entry that added it, that is, until it has nearly caught up.
   */
  get hasAppliedOwnMembership(): boolean {
    return this.#applied.list.some((member) => member.nodeId === this.#replica.identity.nodeId);
  }

  isRemoved(nodeId: string): boolean {
    return wasRemoved(this.#applied, nodeId);
  }

  /** Whether the applied list lacks the node, and has dropped its oldest removed nodes. */
  mayHaveForgotten(nodeId: string): boolean {
    const { list, removed } = this.#applied;
    return removed.length === removedMax && !list.some((member) => member.nodeId === nodeId);
  }

  /** Returns the `host:port` at which clients reach a member, or "" if the node is not a member. */
  addressOf(nodeId: NodeId | undefined): string {
    const member = this.inForce.list.find((each) => each.nodeId === nodeId);
    return member === undefined ? "" : this.#replica.late().addresses.clientAddressOf(member);
  }

  /** Called after a configuration entry was applied or a snapshot was installed. Returns the newly removed nodes. */
  configurationApplied(): NodeId[] {
    const before = this.#applied;
    this.#applied = this.stored;
    return this.#applied.removed.map(({ nodeId }) => nodeId).filter((nodeId) => !wasRemoved(before, nodeId));
  }

  /**
   * Adds `source`, the node that sends a snapshot to this node, to the peers that this node dials. Returns true if its id or
   * address differs from that of the previous sender.
   */
  dialSource(source: PeerAddress): boolean {
    const isNew = this.#source?.nodeId !== source.nodeId || this.#source.address !== source.address;
    this.#source = source;
    return isNew;
  }

  /**
   * Undoes `dialSource`, which added the sender of a snapshot to the peers that this node connects to. Call it after the
   * snapshot is installed. From then on, this node connects to the sender only if the sender is in the list of members.
   */
  forgetSource(): void {
    this.#source = undefined;
  }
}

/** Returns the member list that the state machine has stored. Throws a KvraftError if the list cannot be read. */
export function storedMembers(
  { configuration }: Pick<StateReader, "configuration">,
  dataDir: string,
): Members {
  return configuration === undefined ? noMembers : decodeLogMembers(configuration, dataDir);
}
