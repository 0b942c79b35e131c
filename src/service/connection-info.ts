import type { NodeId } from "../raft/types.ts";
import type { HelloPurpose } from "../rpc/hello.ts";

/** The facts that a node knows about an accepted connection. */
export interface ConnectionInfo {
  readonly purpose: HelloPurpose;
  /**
   * The node id of the other side if that is a server (a peer). Undefined for clients, and while the cluster is being
   * formed.
   */
  readonly peer: NodeId | undefined;
  /**
   * A random id of the peer's process. Each start of the process (boot) has a new id. Empty for clients, and while the
   * cluster is being formed.
   */
  readonly bootId: string;
  /** The `host:port` for other members, as the peer has announced it. */
  readonly address?: string | undefined;
  /** The `host:port` for clients, as the peer has announced it. */
  readonly clientAddress?: string | undefined;
  /**
   * The highest level that the other side supports. The level says which commands and formats the cluster may use
   * (kv/DESIGN.md).
   */
  readonly level: number;
  /** Whether the connection has replies that were not sent yet. They are sent at the end of this turn of the event loop. */
  isDirty: boolean;
}
