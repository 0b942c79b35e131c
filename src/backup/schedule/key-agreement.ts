/** Decides which key encrypts the backups. The cluster uses one key, so that every member can read every new file. */

import type { BackupStatus } from "../../api/status.ts";
import type { KeyFile } from "../../env/storage/backup-keys.ts";
import type { SharedRecord } from "./backup-record.ts";

/**
 * Another voter's answer: its backup status, "silent" if it did not answer, or undefined if it lacks the setting `backup`.
 */
export type VoterAnswer = BackupStatus | "silent" | undefined;

/** Returns the public key of the first voter that has a key. */
function keyOfVoters(voters: readonly VoterAnswer[]): string | undefined {
  return voters.flatMap((voter) => (typeof voter === "object" && voter.publicKey) || [])[0];
}

/** Whether this member lacks the cluster's key, or has no key while another voter has a key. */
export function lacksKey(own: KeyFile, voters: readonly VoterAnswer[], record: SharedRecord): boolean {
  const { publicKey } = record.value;
  if (publicKey !== undefined) return !own.publicKeys.includes(publicKey);
  return own.publicKey === undefined && keyOfVoters(voters) !== undefined;
}

/** Returns why a member with the keys `own` must not write backups, or undefined if the member may write them. */
export function keyErrorOf(
  own: KeyFile,
  voters: readonly VoterAnswer[],
  record: SharedRecord,
): string | undefined {
  const { publicKey } = record.value;
  const lacked =
    publicKey === undefined
      ? "another voter has backup.keyFile, which this server lacks"
      : `the backups are encrypted with ${publicKey}, which this server's backup.keyFile lacks`;
  if (lacksKey(own, voters, record)) return `${lacked}, so this server does not save`;
  if (publicKey !== undefined || own.publicKey === undefined) return undefined;
  return "this server waits until the cluster has adopted the key of backup.keyFile, which takes seconds after a start";
}

/**
 * Updates the cluster's key, and resolves with true if the key has changed. A cluster without a key adopts any voter's key,
 * so that a server which has lost the setting cannot write unencrypted files. The key is replaced or removed only if all
 * voters agree with this member.
 */
export async function agreeOnKey(
  own: KeyFile,
  voters: readonly VoterAnswer[],
  record: SharedRecord,
  member: () => { readonly isVoter: boolean; readonly revision: number } | undefined,
): Promise<boolean> {
  const seen = record.value.publicKey;
  const agrees = (voter: VoterAnswer): boolean =>
    voter !== "silent" && (voter ?? own).publicKey === own.publicKey;
  const offered = (member()?.isVoter ? own.publicKey : undefined) ?? keyOfVoters(voters);
  const publicKey = voters.every(agrees) ? own.publicKey : (seen ?? offered);
  if (publicKey === seen) return false;
  let isChanged = false;
  await record.update((old) => {
    isChanged = old.publicKey === seen;
    const keyChange = { writerCount: old.writerCount, revision: member()?.revision ?? 0 };
    return isChanged ? { ...old, publicKey, keyChange } : undefined;
  });
  return isChanged;
}
