/** Reads the state of etcd as a whole: revision, size, alarms and compaction. */

import { code, errors } from "../../etcd-format/errors.ts";
import { corruptAlarm, listAlarms, spaceAlarm } from "./alarm-list.ts";
import { firstKey, hexOf, newestRevision } from "./etcd-members.ts";
import { answerMsMax, counted, type MemberLink, RemoteError, responseOf } from "./member-link.ts";

export interface EtcdState {
  readonly revision: number;
  /** The index of the last log entry that the member has applied. */
  readonly index: number;
  readonly term: number;
  /** The size of the member's database, and of its pages that are in use. */
  readonly fileBytes: number;
  readonly usedBytes: number;
  /** The member ids of the alarms CORRUPT, and of the alarms NOSPACE. */
  readonly fences: readonly string[];
  readonly spaceAlarms: readonly string[];
}

/** Reads etcd's state linearizably. */
export async function stateOf(link: MemberLink): Promise<EtcdState> {
  const revision = await newestRevision(link);
  const { raftAppliedIndex, raftTerm, dbSize, dbSizeInUse, errors: problems } = await link.call("Status", {});
  const alarms = await listAlarms(link, problems);
  const idsOf = (kind: number): string[] =>
    alarms.flatMap(({ alarm, memberID }) => (alarm === kind ? hexOf(memberID) : [])).sort();
  const [fences, spaceAlarms] = [idsOf(corruptAlarm), idsOf(spaceAlarm)];
  const [index, term] = [counted(raftAppliedIndex), counted(raftTerm)];
  const sizes = { fileBytes: counted(dbSize), usedBytes: counted(dbSizeInUse) };
  return { revision, index, term, ...sizes, fences, spaceAlarms };
}

/** Whether a revision is too old to be read. */
export async function isCompacted(link: MemberLink, revision: number): Promise<boolean> {
  try {
    await link.call("Range", { key: firstKey, countOnly: true, revision });
    return false;
  } catch (error) {
    if (error instanceof RemoteError && error.code === code.outOfRange)
      return error.message === errors.compacted.message;
    throw error;
  }
}

/** Returns the oldest revision that can be read. `known` is the result of the previous call. */
export async function compactRevisionOf(link: MemberLink, known: number): Promise<number> {
  // Only a watch reports the compaction revision. Open one only if `known` is compacted, or etcd would load its whole
  // history.
  if (!(await isCompacted(link, known))) return known;
  const request = { createRequest: { key: firstKey, startRevision: known } };
  const revision = await link.probeWatch(request, answerMsMax, (bytes) => {
    const { canceled, compactRevision } = responseOf("Watch", bytes);
    return canceled || compactRevision > 0n ? counted(compactRevision) : undefined;
  });
  if (!revision) throw new RemoteError({ kind: "broken", text: "it does not tell its compacted revision" });
  return revision;
}
