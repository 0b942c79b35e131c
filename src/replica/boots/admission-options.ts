import type { NodeId } from "../../raft/types.ts";
import type { Boot } from "../../rpc/hello.ts";
import type { BootList } from "./boot-list.ts";
import type { BootMemory } from "./boot-memory.ts";
import type { LifeCheckOptions } from "./life-check.ts";

/** The parts of the node that `Admission` uses, and the callbacks through which it reports to the node. */
export interface AdmissionOptions extends LifeCheckOptions {
  readonly boots: BootList;
  readonly memory: BootMemory;
  /**
   * Whether the member `nodeId`, running as process `bootId`, is new enough to understand the message `ask-release`. That
   * message asks the member to stop accepting the old process of a restarted peer. A member with an older kvraft version
   * gets `ask-member` instead, which only asks what the member remembers about that peer.
   */
  readonly mayAskRelease: (nodeId: NodeId, bootId: string) => boolean;
  /** Returns a node's latest boot (process start) as recorded in the replicated state. */
  readonly replicated: (nodeId: NodeId) => Boot | undefined;
  readonly isMember: (nodeId: NodeId) => boolean;
  /**
   * Closes the connections to the peer process that `bootId` identifies. If that process still runs, it reconnects, and this
   * node checks its data folder again.
   */
  readonly hangUp: (nodeId: NodeId, bootId: string) => void;
  /**
   * Called when this node stops accepting Raft messages from a peer's process, because the process was refused or has
   * probably exited. Raft must forget that peer's replication progress.
   */
  readonly ended: (nodeId: NodeId) => void;
  /** Called when this node has checked the data folder of a peer's new process, and begins to accept its Raft messages. */
  readonly admitted: (nodeId: NodeId, boot: Boot) => void;
  /** Called when this node refuses a process, because its data folder is a copy or was rolled back to an earlier state. */
  readonly refused: (nodeId: NodeId, bootId: string, text: string) => void;
  /**
   * Called when the member `by` tells this process to wait. That member is still connected to an earlier process with the
   * same node id, and ignores this process until the earlier one ends.
   */
  readonly waits: (by: NodeId) => void;
  /** Called when two running processes claim the same node id. `text` is a warning for the operator. */
  readonly isDuplicate: (nodeId: NodeId, text: string) => void;
}
