import type { Logger, ServerConfig } from "../config/config.ts";
import type { Clock } from "../env/clock.ts";
import type { Env } from "../env/env.ts";
import type { ByteWriter } from "../lib/codec.ts";
import type { KvraftError } from "../lib/error.ts";
import type { NodeId, RaftMessage } from "../raft/types.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";
import type { BackgroundJobs } from "./background-jobs.ts";
import type { InboundPeers } from "./boots/process-links.ts";
import type { DataDirectory } from "./datadir/data-directory.ts";
import type { Identity } from "./datadir/identity.ts";
import type { BulkConnection } from "./peers/peer.ts";

/** The replica's interface to the incoming connections from its peers. */
export interface AcceptedConnections extends InboundPeers {
  /**
   * Sends a message over a connection that the peer has opened. Returns false if that is not possible. In two cases, this
   * node must reach a peer without knowing its address:
   *
   * - The peer is a leader that is not in this node's list of members yet.
   * - The peer has moved to a new address. The cluster may need the peer's vote before it can commit the address change.
   */
  readonly sendBack: (message: RaftMessage, bootId: string) => boolean;
  /** Returns the connection for entries and requests that the peer's process `bootId` has dialled. */
  readonly bulkFrom: (nodeId: NodeId, bootId: string) => BulkConnection | undefined;
  /** Sends a message to every node that has dialled this node. */
  readonly tellBack: (method: number, write: (body: ByteWriter) => void) => void;
  /**
   * Returns the address (`host:port`) at which a peer accepts connections from other members. The peer's process `bootId`
   * announced this address in its handshake.
   */
  readonly addressOf: (nodeId: NodeId, bootId: string) => string | undefined;
  /** Returns the client address (`host:port`) that a peer's process announced when it dialled this node. */
  readonly clientAddressOf: (nodeId: NodeId, bootId: string) => string | undefined;
  /**
   * Returns the highest feature level that a peer's process supports. `bootId` identifies the process. The peer sends its
   * level when it connects to this node, so the result is undefined while there is no such connection.
   */
  readonly levelOf: (nodeId: NodeId, bootId: string) => FeatureLevel | undefined;
}

/** What all parts of a member share. */
export class MemberContext {
  readonly env: Env;
  readonly clock: Clock;
  /** Do not cache the values of `limits` and `history`, because a reload changes them. */
  readonly config: ServerConfig;
  readonly log: Logger;
  /** Closing this scope stops the member. The store's worker continues to merge. */
  readonly scope: BackgroundJobs;
  readonly identity: Identity;
  readonly directory: DataDirectory;
  /** The version of kvraft that this server runs, and the highest feature level that it supports. */
  readonly version: string;
  readonly level: FeatureLevel;
  readonly accepted: AcceptedConnections;
  /** Called when the member cannot go on because of this error. */
  readonly failed: (error: KvraftError) => void;

  constructor(given: MemberContext) {
    this.env = given.env;
    this.clock = given.clock;
    this.config = given.config;
    this.log = given.log;
    this.scope = given.scope;
    this.identity = given.identity;
    this.directory = given.directory;
    this.version = given.version;
    this.level = given.level;
    this.accepted = given.accepted;
    this.failed = given.failed;
  }
}
