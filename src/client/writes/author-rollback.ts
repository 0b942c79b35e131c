/**
 * Takes back the writes of one user. A key gets the state before that user's last unbroken run of writes. It is a conflict
 * if others have written it since. Unless the rollback is partial, a key loses all of the user's writes or none, and each
 * revision is taken back whole or not at all.
 */
import { type Bytes, compareBytes, keyAsMapKey } from "../../lib/bytes.ts";
import { printableQuote } from "../../rpc/printable.ts";
import { isDeletedUser } from "../../wire/history/origin.ts";
import { KVError } from "../kv-error.ts";
import type { ChangesOptions } from "../reads/changes.ts";
import { presentRevisionOf } from "../reads/present-revision.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";
import {
  keyOverheadBytes,
  type RollbackClient,
  type RollbackPlan,
  type RollbackStep,
  readKeysMax,
  stepFor,
} from "./rollback.ts";

export interface AuthorRequest extends RollbackPlan {
  readonly author: string;
  /** Whether a key goes back although it keeps earlier writes of the author, or shares a revision with a conflict. */
  readonly isPartial: boolean;
  /** Is told how much memory the keys take, and may throw. */
  readonly onGrowth?: (bytes: number) => void;
}

export interface AuthorPlan extends AuthorRequest {
  /** The deleted users who have changed the range after `to`. The author's name may have belonged to one of them. */
  readonly deletedUsers: readonly string[];
}

/** A key that the author has written, and what the history says of it when it is read from the newest revision down. */
interface AuthorKey {
  readonly key: Bytes;
  /** Whether the reading is still above the author's last run of writes, within that run, or below it. */
  position: "above" | "within" | "below";
  /** A revision that has the key's state before the run. */
  to: number;
  /** Whether others have written the key after the run. */
  isOverwritten: boolean;
  /** Leads to the root of the key's group, as in a union-find. Keys whose runs share a revision are in one group. */
  parent?: AuthorKey;
  /** Whether one of the author's revisions of this key cannot be taken back whole. */
  hasLastingRevision: boolean;
}

/** Rejects if the history has no change by the author, because a misspelt name would look like a user who did no harm. */
export async function planAuthorRollback(
  client: RollbackClient,
  request: AuthorRequest,
): Promise<AuthorPlan> {
  const { author, to, revision } = request;
  const changes = { ...rangeOf(request), revision, maxKeys: 0 };
  await presentRevisionOf(client, { ...rangeOf(request), revision: to });
  const users = new Set<string | undefined>();
  for await (const { user } of client.changes({ ...changes, since: to })) users.add(user);
  const deletedUsers = [...users].filter((user) => user !== author).filter(isDeletedUser);
  if (users.has(author) || (await hasChangeBy(client, author, changes))) return { ...request, deletedUsers };
  const text = `Cannot roll back: the history of these keys has no change by ${JSON.stringify(author)}`;
  const advice =
    deletedUsers.length === 0
      ? "kvraft history --long shows the authors, and a deleted user as id:N"
      : `these deleted users have changed them: ${deletedUsers.join(", ")}`;
  throw new KVError("done", "ErrUsers", printableQuote(`${text}; ${advice}`));
}

async function hasChangeBy(
  client: RollbackClient,
  author: string,
  changes: ChangesOptions,
): Promise<boolean> {
  for await (const { user } of client.changes(changes)) if (user === author) return true;
  return false;
}

function rangeOf({ range, signal }: RollbackPlan): ChangesOptions {
  return { ...range, ...(signal && { signal }) };
}

/** The keys of a group follow each other. A write after the plan's revision makes a conflict, too. */
export async function* authorSteps(
  client: RollbackClient,
  plan: AuthorPlan,
  nowMs: number,
): AsyncGenerator<RollbackStep> {
  const keys = await keysOfAuthor(client, plan);
  await traceRuns(client, plan, keys);
  // `changes` omits the revisions that were compacted meanwhile.
  await presentRevisionOf(client, { ...rangeOf(plan), revision: plan.to });
  const sorted = [...keys.values()].sort((a, b) => compareBytes(a.key, b.key));
  const blocked = new Set(sorted.filter((each) => each.hasLastingRevision).map(rootOf));
  const grouped = plan.isPartial ? sorted : [...Map.groupBy(sorted, rootOf).values()].flat();
  for (let at = 0; at < grouped.length; at += readKeysMax) {
    const some = grouped.slice(at, at + readKeysMax);
    const [olds, news] = await Promise.all([
      recordsOf(client, plan, some, ({ to }) => to),
      recordsOf(client, plan, some, () => plan.revision),
    ]);
    for (const each of some) {
      const step = stepFor(olds.get(each), news.get(each), nowMs);
      if (step === undefined) continue;
      const group = plan.isPartial ? undefined : rootOf(each);
      const isConflict = each.isOverwritten || (group !== undefined && blocked.has(group));
      yield isConflict ? { ...step, action: "conflict" } : { ...step, group };
    }
  }
}

/** The history is read twice, so that only the author's keys are held, however many revisions there are. */
async function keysOfAuthor(client: RollbackClient, plan: AuthorPlan): Promise<Map<string, AuthorKey>> {
  const { author, to, revision, onGrowth } = plan;
  const found = new Map<string, AuthorKey>();
  let bytes = 0;
  for await (const { user, keys } of client.changes({ ...rangeOf(plan), since: to, revision }))
    for (const { key } of user === author ? keys : []) {
      const name = keyAsMapKey(key);
      if (found.has(name)) continue;
      found.set(name, { key, position: "above", to, isOverwritten: false, hasLastingRevision: false });
      bytes += 2 * key.length + keyOverheadBytes;
      onGrowth?.(bytes);
    }
  return found;
}

async function traceRuns(
  client: RollbackClient,
  plan: AuthorPlan,
  found: ReadonlyMap<string, AuthorKey>,
): Promise<void> {
  for await (const { revision, user, keys } of client.changes({ ...rangeOf(plan), since: plan.to })) {
    const isByAuthor = user === plan.author && revision <= plan.revision;
    const written: AuthorKey[] = [];
    for (const { type, key } of keys) {
      const each = found.get(keyAsMapKey(key));
      if (each === undefined) continue;
      if (isByAuthor && type !== "expired") written.push(each);
      else if (each.position === "above") each.isOverwritten ||= type !== "expired";
      else if (each.position === "within") {
        each.to = Math.max(each.to, revision);
        if (type !== "expired") each.position = "below";
      }
    }
    const isLasting = written.some(({ position, isOverwritten }) => isOverwritten || position === "below");
    // Others have built on this write, so the state before the last run still has it.
    for (const each of written) each.hasLastingRevision ||= each.position === "below";
    const inRun = written.filter(({ position }) => position !== "below");
    for (const each of inRun) {
      each.position = "within";
      each.to = plan.to;
      each.hasLastingRevision ||= isLasting;
      const [root, first] = [rootOf(each), rootOf(inRun[0]!)];
      if (root !== first) root.parent = first;
    }
  }
}

function rootOf(key: AuthorKey): AuthorKey {
  let root = key;
  while (root.parent !== undefined) {
    root.parent = root.parent.parent ?? root.parent;
    root = root.parent;
  }
  return root;
}

async function recordsOf(
  client: RollbackClient,
  { signal }: RollbackPlan,
  keys: readonly AuthorKey[],
  revisionOf: (key: AuthorKey) => number,
): Promise<Map<AuthorKey, ScannedRecord | undefined>> {
  const reads = [...Map.groupBy(keys, revisionOf)].map(async ([revision, some]) => {
    const names = some.map(({ key }) => key);
    const records = await client.getMany(names, { revision, ...(signal && { signal }) });
    return some.map((each, at) => [each, records[at]] as const);
  });
  return new Map((await Promise.all(reads)).flat());
}
