import type { WatchCounts } from "../history/watcher.ts";
import type { OperatorCounts } from "./operator.ts";
import type { PermissionCounts } from "./permission-checker.ts";
import type { RaftCoverage } from "./raft-checker.ts";
import type { NetCounts } from "./sky.ts";

/** How often a run had events that only some runs have. */
export interface Coverage
  extends RaftCoverage,
    OperatorCounts,
    WatchCounts,
    PermissionCounts,
    Omit<NetCounts, "delivered"> {
  /** Files that were removed from the front of a log. */
  dropped: number;
  /** Nodes that learned of their own removal. */
  toldRemoved: number;
  wiped: number;
  /** Reserved members that were claimed, and how many of them became voters by themselves. */
  claims: number;
  claimedVoters: number;
  /** How many of these got a directory from the same backup again. */
  restoredAgain: number;
  /** Founders that were forgotten when the other directories were prepared from the backup. */
  forgotten: number;
  /** Directories that were replaced by an earlier copy, and how many of them were quarantined by the members. */
  setBack: number;
  condemned: number;
  /** Members that reported a copy beside the original. */
  twinsSeen: number;
  /** Leaders that had to transfer their leadership because their stores hung. */
  hangingLeaders: number;
  /**
   * Configurations in which a member had a new address, and configurations in which two members had the same address.
   */
  addressChanges: number;
  sharedAddresses: number;
  /** How often wall time moved by more than a minute because most clocks had jumped. */
  wallMoves: number;
  /** Commands that a member passed on to the leader, and requests to the leader for the index of reads. */
  forwarded: number;
  indexesAsked: number;
  /** Times that the level has risen, that a new command was refused before, and that one was carried out. */
  levelRises: number;
  levelRefusals: number;
  newCommands: number;
  /** Transactions that changed something. */
  transactions: number;
  /** How often the oldest revision that can be read has risen. */
  compactions: number;
  /** Reads of earlier revisions, and such reads that came too late. */
  pastReads: number;
  compactedReads: number;
  /** Leases that have expired, and keys whose time to live was over. */
  expiredLeases: number;
  expiredKeys: number;
  /** Renewals of leases, and renewals that found no lease any more. */
  renewals: number;
  lateRenewals: number;
  /** Locks that were acquired, writes under them, and writes that were refused because the lock was lost. */
  locksHeld: number;
  guardedWrites: number;
  fencedWrites: number;
  /** Runs in which too much data was lost for good, so that no majority could continue. */
  hopeless: number;
}
