/** What a purge checks before it compacts, because a compaction cannot be undone. */
import { adminCalls } from "../../api/admin-calls.ts";
import { clusterRoleOf } from "../../api/cluster-role.ts";
import { nodeStatusOf, type StandbyStatus } from "../../api/status.ts";
import { emptyBytes } from "../../lib/bytes.ts";
import { rangeReadBytes } from "../../wire/range-read.ts";
import { abandonable, type TimedOptions } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { hasCode, unchanged } from "../kv-error.ts";
import { rangeRead } from "../reads/range-reads.ts";
import { type RowPage, readRecords, type ScannedRecord } from "../reads/scanned-record.ts";

interface StandbyWaitOptions {
  readonly skipStandbys?: boolean;
  readonly onStandbyWait?: (addresses: readonly string[]) => void;
}

const askEveryMs = 100;

/**
 * Resolves with the revision to purge, when this cluster and its standbys have it. `wanted` is 0 for the current one.
 * `limited` returns the options of one step within the call's time limit.
 */
export async function purgeableRevision(
  core: ClientCore,
  name: string,
  wanted: number,
  { skipStandbys, onStandbyWait }: StandbyWaitOptions,
  limited: (msMax: number) => TimedOptions,
): Promise<number> {
  const { clock } = core.env;
  const askRole = async (): Promise<StandbyStatus | undefined> => {
    const answers = await core.calls.ask(name, adminCalls.memberStatuses, undefined, limited(core.timeoutMs));
    const found = clusterRoleOf(
      answers.flatMap(({ address, status }) => (status ? nodeStatusOf(address, status) : [])),
    );
    checkGetsDeletions(name, found);
    return found;
  };
  let role = await askRole();
  const current = await currentRevision(core, name, limited(core.timeoutMs)).catch((error: unknown) => {
    if (role?.role !== "following" || !(hasCode(error, "Deadline") || hasCode(error, "ErrBusy"))) throw error;
    const why =
      `this standby may lack the latest deletions of its source ${role.other!.address}; purge again when ` +
      '"kvraft status" shows that it has caught up';
    throw unchanged("not-done", "ErrBusy", name, why);
  });
  const readAtMs = clock.monotonicMs();
  if (wanted > current) {
    const why = `revision ${wanted} does not exist yet; the current revision is ${current}`;
    throw unchanged("refused", "ErrRevision", name, why);
  }
  for (let behind = skipStandbys ? [] : standbysBehind(role, 0); behind.length > 0;) {
    onStandbyWait?.(behind);
    try {
      await abandonable(core.scope, name, core.scope.sleep(askEveryMs), limited(Infinity), "");
      const ageMs = clock.monotonicMs() - readAtMs;
      role = await askRole();
      behind = standbysBehind(role, ageMs);
    } catch (error) {
      if (!hasCode(error, "Deadline") || limited(Infinity).timeoutMs > askEveryMs) throw error;
      throw unchanged("not-done", "Deadline", name, describeStandbyWait(behind));
    }
  }
  return wanted || current;
}

export function describeStandbyWait(addresses: readonly string[]): string {
  return (
    `the standby ${addresses.join(" and the standby ")} must catch up first. To purge without a standby, which then ` +
    "needs a new seed, add --skip-standbys (in the library, skipStandbys). " +
    'If it is gone for good, run "kvraft standby detach"'
  );
}

/** The servers refuse such a purge too, but with the remedy for a write. */
function checkGetsDeletions(name: string, status: StandbyStatus | undefined): void {
  const { role, other, trouble } = status ?? {};
  if (role === "fenced")
    throw unchanged(
      "refused",
      "ErrFenced",
      name,
      `this cluster is fenced, so it lacks the deletions at ${other!.address}. If it does not become that cluster's ` +
        'standby by itself, save its last writes as "kvraft status" says, stop its servers, and move their data ' +
        "directories aside. Those keep the old values until you remove them",
    );
  if (role === "following" && trouble !== undefined && trouble.kind !== "unreachable")
    throw unchanged(
      "refused",
      "ErrStandby",
      name,
      `this standby has halted, so it lacks the latest deletions at ${other!.address}. Make it follow again as ` +
        '"kvraft status" says, and then purge it. After a new seed, the data directories that you have moved aside ' +
        "keep the old values until you remove them",
    );
}

/** The read is linearizable, so a standby first catches up with its source. */
function currentRevision(core: ClientCore, name: string, options: TimedOptions): Promise<number> {
  const read = new Promise<number>((resolve, reject) => {
    core.reads.readPage<RowPage<ScannedRecord>>({
      name,
      page: rangeReadBytes(rangeRead("records", [emptyBytes], 0)),
      decode: (payload, head) => readRecords(payload, "records", head.wallMs),
      timeoutMs: options.timeoutMs,
      resolve: (page) => resolve((page as RowPage<ScannedRecord>).revision),
      reject,
    });
  });
  return abandonable(core.scope, name, read, { ...options, timeoutMs: Infinity }, "");
}

/**
 * Returns the standbys that may lack a write of `ageMs` ago. A standby that was seeded again has one address and several
 * ids, of which the least lag counts.
 */
function standbysBehind(status: StandbyStatus | undefined, ageMs: number): string[] {
  const standbys = status?.role === "primary" ? (status.standbys ?? []) : [];
  const addresses = new Set(standbys.map(({ address }) => address));
  for (const { address, lagMs } of standbys) if (lagMs < ageMs) addresses.delete(address);
  return [...addresses];
}
