import { ServiceError } from "../api/service-error.ts";
import type { Logger, ServerConfig } from "../config/config.ts";
import type { Env } from "../env/env.ts";
import type { Scope } from "../env/tasks/scope.ts";
import type { Result } from "../kv/result.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { ForcePurpose } from "../lib/standby-status.ts";
import { startOfText } from "../lib/text.ts";
import type { Replica } from "../replica/replica.ts";
import { roleCommand } from "../wire/command.ts";
import type { PageRow, RangeRead } from "../wire/range-read.ts";
import { detachmentId, failoverId } from "../wire/standby/promotion-note.ts";
import { isDetachedPrimary, type RoleRecord, withdrawnMax } from "../wire/standby/role-record.ts";
import { assertRoleChange } from "./role-invariants.ts";

/** The member on which this module runs. The host's calls never contact a source, and reject with a `ServiceError`. */
export interface StandbyHost {
  /** The scope closes when the node stops or retires. */
  readonly scope: Scope;
  readonly env: Env;
  readonly config: ServerConfig;
  readonly replica: Replica;
  readonly log: Logger;
  propose(command: Bytes): Promise<Result>;
  /** Resolves when this member has applied all entries that were committed before the call. */
  catchUp(): Promise<unknown>;
  range(
    read: RangeRead,
  ): Promise<{ readonly rows: readonly PageRow[]; readonly next: RangeRead | undefined }>;
}

export function notLeading(): ServiceError {
  return new ServiceError("ErrWrongLeader", "This node does not lead");
}

/** The longest error text in the role record. The text fits even if each character takes four bytes. */
const troubleLengthMax = 2000;

/**
 * Commits the fields that `change` returns for the current role record, and resolves when this member has applied them.
 * `change` is called again if the record was outdated. If `change` returns undefined, nothing is committed. A change of the
 * role raises the epoch.
 */
export async function changeRole(
  host: StandbyHost,
  change: (record: RoleRecord) => Partial<RoleRecord> | undefined,
  isForced = false,
): Promise<void> {
  for (;;) {
    const before = host.replica.machine.role;
    const fields = change(before);
    if (fields === undefined) return;
    const epoch = before.epoch + Number((fields.role ?? before.role) !== before.role);
    const after = { ...before, epoch, ...fields, version: before.version + 1 };
    assertRoleChange(before, after, isForced);
    const trouble = after.trouble && {
      ...after.trouble,
      text: startOfText(after.trouble.text, troubleLengthMax),
    };
    const { payload } = await host.propose(roleCommand({ ...after, trouble }, isForced));
    const isReplaced = payload.length > 0;
    if (!isReplaced || host.replica.machine.role.version < after.version) await host.catchUp();
    if (isReplaced) return;
  }
}

/** Returns the fields that withdraw the record's promotion attempt for good. */
export function withoutAttempt({
  attempt,
  withdrawn,
}: RoleRecord): Pick<RoleRecord, "attempt" | "withdrawn"> {
  return {
    attempt: undefined,
    withdrawn: attempt === undefined ? withdrawn : [...withdrawn, attempt].slice(-withdrawnMax),
  };
}

/**
 * Returns the fields that `standby detach` commits at a primary, or undefined if nothing changes. A primary that may fence
 * itself notes the decision even if it knows of no other primary, as after a drill behind a cut link.
 */
export function asDetached(record: RoleRecord, mayFenceItself: boolean): Partial<RoleRecord> | undefined {
  const { other, trouble, withdrawn, epoch } = record;
  const fields = { other: undefined, trouble: undefined };
  if (mayFenceItself && !isDetachedPrimary(record))
    return { ...fields, withdrawn: [...withdrawn, detachmentId(epoch)].slice(-withdrawnMax) };
  return (other ?? trouble) === undefined ? undefined : fields;
}

/** Returns the fields of the role record that make this cluster the primary instead of the other cluster. */
export function asPrimary(
  { replica }: StandbyHost,
  { other }: RoleRecord,
  isForced: boolean,
): Partial<RoleRecord> {
  const [{ revision }, wallMs] = [replica.machine, Math.max(0, Math.floor(replica.time.wallMs))];
  const promotion = { isForced, predecessor: other!.clusterId, revision, wallMs };
  return { role: "primary", trouble: undefined, promotion };
}

/** Returns the fields of a forced promotion. */
export function asForcedPrimary(
  host: StandbyHost,
  record: RoleRecord,
  purpose: ForcePurpose,
): Partial<RoleRecord> {
  const promoted = {
    ...asPrimary(host, record, true),
    epoch: record.epoch + 1,
    withdrawn: record.withdrawn,
    // A fenced cluster withdraws its fence, and so overrules its successor. A standby must not withdraw its attempt,
    // because its fence at the source must stay.
    ...(record.role === "fenced" ? withoutAttempt(record) : { attempt: undefined }),
  };
  const isKvraft = record.other!.kind === "kvraft";
  if (purpose === "drill") return { ...promoted, ...asDetached({ ...record, ...promoted }, isKvraft) };
  if (!isKvraft) return promoted;
  return { ...promoted, withdrawn: [...promoted.withdrawn, failoverId(promoted.epoch)].slice(-withdrawnMax) };
}
