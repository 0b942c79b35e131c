import { KvraftError } from "../lib/error.ts";

/** Says which commands and formats the log and the state of a cluster may contain. It never falls: see DESIGN.md. */
export type FeatureLevel = number;

/** The highest feature level that this build supports. */
export const supportedLevel: FeatureLevel = 10;

/** The floor: this build works only with the members and clients that support this level, as `minSupportedRelease` does. */
export const minSupportedLevel: FeatureLevel = 9;
export const minSupportedRelease = "0.16.0";

/**
 * The lowest level at which a cluster serves. It is below the floor, because a cluster of `minSupportedRelease` may not be
 * finalized yet. Stored data of a lower level still opens, so each level below keeps its meaning in the log.
 */
export const minClusterLevel: FeatureLevel = 8;

/** From this feature level on, the state machine keeps a history: the events and the old values of the keys. */
export const historyLevel = 2;

/** The feature level that adds leases, and lets a key have a lease or a time to live. */
export const leaseLevel = 3;

/** The feature level from which a cluster supports users and roles. */
export const usersLevel = 4;

/** From this feature level on, no command and no linearizable read sees a key or a lease after its time. */
export const overdueLevel = 5;

/** The feature level that adds the transactions with the type number 12 (command-facts.ts). */
export const wideLevel = 5;

/** From this level on, the files of the store may have heads, which older builds cannot read. */
export const headsLevel = 5;

/** From this feature level on, a session keeps the branches of a transaction whose result it has dropped. */
export const branchesLevel = 5;

/** From this feature level on, the history knows the time of each change to a second, instead of a minute. */
export const shortRowsLevel = 5;

/** From this feature level on, a row of events also ends when the wall time has jumped, as it does after a downtime. */
export const wallRowsLevel = 6;

/** From this feature level on, a transaction fails beyond `effortMax`. */
export const effortLevel = 6;

/** From this feature level on, the state knows whether a client of etcd has added the role `root`. */
export const rootRoleLevel = 6;

/** From this feature level on, disabling authentication invalidates all tokens. */
export const tokensEndLevel = 7;

/** From this feature level on, a restored cluster has an incarnation, and every member knows continuous backups. */
export const incarnationLevel = 7;

/** From this level on, the files of the store may keep their history apart, which older builds cannot read. */
export const splitLevel = 7;

/** From this feature level on, the history keeps the user who has made each revision. */
export const authorsLevel = 8;

/** From this feature level on, a row of events ends at each correction of the wall time, and so at each restart. */
export const correctedRowsLevel = 8;

/** From this feature level on, the state has a record of the automatic backups, and their files name their writer. */
export const backupRecordLevel = 8;

/** From this feature level on, a cluster has a role, and can be a standby or its source. */
export const standbyLevel = 8;

/** From this feature level on, a user can have two passwords during a rotation, and can change their own. */
export const passwordsLevel = 9;

/** From this feature level on, a command may have a tag (command-tag.ts), so that no election fails a write. */
export const tagLevel = 9;

/** From this feature level on, a command may have an idempotency key (kv/idempotency-table.ts). */
export const idempotencyLevel = 9;

/** From this feature level on, the state has the index of the last purge. */
export const purgeLevel = 9;

/**
 * The feature level that adds the transactions with conditions on numbers. From this level on, a comparison
 * that reads no value is not charged the value's size.
 */
export const numbersLevel = 9;

/** From this feature level on, a rotation can name the generation of the password that its sender has seen. */
export const checkedRotationLevel = 10;

/** A leader that supports this level closes the attempts of tagged commands on request, whatever the cluster's level is. */
export const closedAttemptsLevel = 10;

/** From this feature level on, a transaction that fails at a number says where (transaction/counter-failure.ts). */
export const counterFailureLevel = 10;

/** The feature level that a cluster needs for the command `test`. Only tests start servers that support this level. */
export const testLevel: FeatureLevel = supportedLevel + 1;

/** The first release of each level above `minClusterLevel`, and what the level adds for users. */
const releases: Readonly<Record<FeatureLevel, { readonly version: string; readonly adds: string }>> = {
  9: {
    version: "0.16.0",
    adds:
      "password rotation, conditions on numbers and on the number of keys, counters with bounds, " +
      "Idempotency-Key, compact --purge, writes of etcd's API that survive a change of the leader",
  },
  10: {
    version: "0.17.0",
    adds:
      "a check that refuses the second of two concurrent password rotations, " +
      "errors that name the counter at which a transaction has failed",
  },
};

/** Returns the oldest release that can be a member beside this build at this level. Undefined if this build knows none. */
export function firstReleaseOf(level: FeatureLevel): string | undefined {
  return releases[Math.max(level, minSupportedLevel)]?.version;
}

/** Describes what the levels above `level` add, up to `highest`. */
export function featuresAbove(level: FeatureLevel, highest: FeatureLevel): string[] {
  const first = Math.max(level, minClusterLevel) + 1;
  return Array.from(
    { length: Math.max(0, highest - first + 1) },
    (_, at) => releases[first + at]?.adds ?? "a command for tests",
  );
}

/**
 * Throws a KvraftError (LEVEL) if the feature level `level` is above `supported`. `what` is the subject for the error
 * message, for example "the stored state".
 */
export function checkFeatureLevel(what: string, level: FeatureLevel, supported: FeatureLevel): void {
  const problem = problemOfFeatureLevel(what, level, supported);
  if (problem !== undefined) throw problem;
}

/**
 * Returns a KvraftError (LEVEL) if the feature level `level` is above `supported`, otherwise undefined. `what` is the
 * subject for the error message, for example "the stored state".
 */
export function problemOfFeatureLevel(
  what: string,
  level: FeatureLevel,
  supported: FeatureLevel,
): KvraftError | undefined {
  if (level <= supported) return undefined;
  return new KvraftError(
    "LEVEL",
    `Cannot use ${what}: it has level ${level}, and this build supports levels up to ${supported}; use a newer build`,
  );
}
