import type { Bytes } from "../lib/bytes.ts";
import type { EarlyElectionOptions } from "./early-election.ts";
import type { Fitness } from "./successor.ts";
import type {
  Configuration,
  EntryId,
  HardState,
  Index,
  LogView,
  NodeId,
  RaftRole,
  Randomness,
  Term,
} from "./types.ts";

/**
 * The settings of the Raft core. They must obey heartbeatTicks < electionTicksMin <= electionTicksMax. Otherwise
 * followers would campaign between two heartbeats of a working leader.
 */
export interface RaftOptions {
  readonly id: NodeId;
  /** The cluster's membership as of the log index `applied`. Config entries later in the log override it. */
  readonly configuration: Configuration;
  /** Decodes the data of a config entry. Throws a KvraftError if the data is not valid. */
  readonly decodeConfiguration: (data: Bytes) => Configuration;
  /** The term, the vote and the commit index that were read from disk. */
  readonly hardState: HardState;
  readonly log: LogView;
  /** The index of the last entry that the state machine already contains. */
  readonly applied: Index;
  readonly chance: Randomness;
  readonly heartbeatTicks: number;
  readonly electionTicksMin: number;
  readonly electionTicksMax: number;
  /** Without this, each election waits for `electionTicksMin` at least. */
  readonly earlyElection?: EarlyElectionOptions | undefined;
  /** A leader steps down when a write to its log takes at least this many ticks. */
  readonly diskStallTicks: number;
  readonly appendBytesMax: number;
  readonly windowBytesMax: number;
  /**
   * Backpressure: the leader refuses new commands as busy while the entries that it has appended in its term, but not yet
   * applied, hold more than this many bytes of data.
   */
  readonly uncommittedBytesMax: number;
  /** What the host knows of another voter, for the choice of a successor. Without this, each voter is fit. */
  readonly fitnessOf?: (id: NodeId) => Fitness;
  /** Receives a line of text for the debug log whenever this node's role changes, or it decides to hand over. */
  readonly trace?: (line: string, newRole: RaftRole, newTerm: Term) => void;
}

export type StartResult =
  | { readonly ok: true; readonly index: Index; readonly term: Term }
  | { readonly ok: false; readonly reason: "not-leader" | "busy"; readonly leader: NodeId | undefined };

export type ChangeResult =
  | { readonly ok: true; readonly index: Index; readonly term: Term }
  | { readonly ok: false; readonly reason: "not-leader" | "busy" | "illegal"; readonly text: string };

/** The state of a node at one moment, for status output, tests and invariants. */
export interface RaftState {
  readonly id: NodeId;
  readonly role: RaftRole;
  readonly term: Term;
  readonly vote: NodeId | undefined;
  readonly leader: NodeId | undefined;
  readonly commit: Index;
  readonly applied: Index;
  readonly durable: Index;
  readonly firstIndex: Index;
  readonly last: EntryId;
}
