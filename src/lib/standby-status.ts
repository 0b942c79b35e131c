/** Only a primary takes writes. A fenced cluster has stopped them for a successor. */
export type ClusterRole = "primary" | "following" | "fenced";
export type SourceKind = "kvraft" | "etcd";

/** The cluster at the other site. */
export interface OtherCluster {
  readonly kind: SourceKind;
  readonly clusterId: string;
  /** Its servers, as in the setting `standby.of`. */
  readonly address: string;
}

/**
 * What is wrong between two clusters.
 *
 * - `unreachable`: the other one does not answer.
 * - `halted`: the standby does not go on until a person has removed the cause.
 * - `diverged`: the histories differ, so the standby needs a new seed.
 * - `two primaries`: this cluster is a primary, and the other one takes writes too.
 */
export type TroubleKind = "unreachable" | "halted" | "diverged" | "two primaries";

export interface Trouble {
  readonly kind: TroubleKind;
  /** The cause and the remedy. */
  readonly text: string;
}

/** After a failover, the old primary fences itself when it reaches the new one. After a drill, it keeps serving. */
export type ForcePurpose = "failover" | "drill";

/** What a promotion would do now. */
export interface PromotionPlan {
  readonly role: ClusterRole;
  /** A promotion that names this epoch is refused if the role has changed since. */
  readonly epoch: number;
  readonly other?: OtherCluster;
  readonly revision: number;
  readonly lagMs?: number;
  readonly isPromoting?: true;
  /** Why no planned promotion is possible. Only then may one be forced. */
  readonly obstacle?: string;
  /** Present with `obstacle` if another cluster is known to run, so that a forced promotion may make a second primary. */
  readonly isOtherRunning?: true;
  /** Present if a forced promotion must say whether it is a failover or a drill. */
  readonly needsPurpose?: true;
  /** Present for a primary whose last promotion is marked as a failover. */
  readonly isFailover?: true;
  readonly warnings: readonly string[];
}

/** A key that the two clusters do not have alike. */
export interface DifferingKey {
  readonly key: Uint8Array;
  /** How the key differs. `missing` means that the standby lacks it, and `extra` that only the standby has it. */
  readonly difference: "missing" | "extra" | "value" | "revisions" | "lease" | "expiry";
}

/** The comparison of one range of keys. */
export interface ComparedRange {
  readonly revision: number;
  /** How many keys the source has in it, and their size with the values. */
  readonly keys: number;
  readonly bytes: number;
  /** How many keys differ. `differing` may name only the first ones. */
  readonly differingCount: number;
  readonly differing: readonly DifferingKey[];
  /** Where the next range begins. Absent after the last one. */
  readonly next?: Uint8Array;
}
