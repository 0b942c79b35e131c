/** Fetches and reads the snapshots of a running etcd. */

import { restoredState } from "../../backup/restored-state.ts";
import type { DiskFile } from "../../env/disk/disk.ts";
import { runInSlices } from "../../env/in-slices.ts";
import { Scope, Task } from "../../env/tasks/scope.ts";
import { EtcdSnapshot } from "../../etcd-format/snapshot/etcd-snapshot.ts";
import { DecodeError } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";
import type { ExaminationProgress } from "../../lib/examination.ts";
import { SourceError, type SourceSnapshot, type StandbySource } from "../source.ts";
import type { EtcdMembers } from "./etcd-members.ts";
import { type EtcdState, stateOf } from "./etcd-state.ts";
import { metaOf, namesText, type SnapshotUsers, usersStamp } from "./etcd-users.ts";
import { type MemberLink, RemoteError, responseOf } from "./member-link.ts";
import {
  changeOfEvent,
  digestOf,
  type KeyEvent,
  lastOfEachKey,
  type WholeRevision,
  wholeRevisions,
} from "./revisions.ts";
import { freeScratchBytes, openScratchFile, type ScratchPlace } from "./scratch-files.ts";

type Progress = Parameters<StandbySource["snapshot"]>[1];

/** A download of a snapshot fails if no data has arrived for this long. */
const silenceMsMax = 15_000;
const checkEveryMs = 250;
/** The download's rate limit. At full speed, a snapshot takes a core of etcd, and the bandwidth that its members need. */
const bytesPerMsMax = 64_000;
/** The download pauses only when it is at least this many bytes ahead of the rate limit. */
const burstBytes = 1024 * 1024;
/** A snapshot must leave as much space free as it takes, up to this limit, because the Raft log keeps growing meanwhile. */
const spareBytesMax = 128 * 1024 * 1024;

/** Fetches a snapshot for a seed. `checkUsers` throws if the seed cannot begin with the snapshot's users. */
export async function seedFrom(
  members: EtcdMembers,
  place: ScratchPlace,
  progress: Progress,
  checkUsers: (users: SnapshotUsers) => void,
): Promise<SourceSnapshot & { readonly users: SnapshotUsers }> {
  using opened = new DisposableStack();
  return await explained(async () => {
    const { clock } = members;
    const { snapshot, state, clusterId } = await fetchSnapshot(members, place, undefined, progress, opened);
    const shown = ({ done, total }: ExaminationProgress): void => progress("reading", done, total);
    const checked = await runInSlices(snapshot.check(), shown, clock);
    const last = snapshot.lastRevision().map(({ kind, kv }) => changeOfEvent(kind !== "put", kv));
    const digest = digestOf(await runInSlices(lastOfEachKey(last), () => {}, clock));
    const { revision, bytes } = checked;
    const users = usersIn(snapshot);
    checkUsers(users);
    const usersStamp = users.problem === undefined ? users.stamp : undefined;
    const kept = opened.move();
    return {
      clusterId,
      revision,
      mark: revision,
      position: { index: state.index, term: state.term, digest, usersStamp },
      users,
      level: checked.level,
      bytes,
      chunks: restoredState(checked, snapshot.rows(), revision),
      [Symbol.dispose]: () => kept.dispose(),
    };
  });
}

/** Fetches a new snapshot, and returns its users. `progress` throws to cancel. */
export async function usersFrom(
  members: EtcdMembers,
  place: ScratchPlace,
  clusterId: string,
  progress: () => void,
): Promise<SnapshotUsers> {
  using opened = new DisposableStack();
  return await explained(async () =>
    usersIn(await checkedSnapshot(members, place, clusterId, progress, opened)),
  );
}

export interface SnapshotHistory extends Disposable {
  /** The revisions up to and including this revision may lack events. */
  readonly compactRevision: number;
  /** Yields undefined between the steps of a long revision. Throws a SourceError. */
  readonly revisions: Generator<WholeRevision | undefined, void>;
}

/** Fetches a new snapshot, and returns its revisions `first` to `last`. `progress` throws to cancel. */
export async function historyFrom(
  members: EtcdMembers,
  place: ScratchPlace,
  clusterId: string,
  [first, last]: readonly [number, number],
  progress: () => void,
): Promise<SnapshotHistory> {
  using opened = new DisposableStack();
  return await explained(async () => {
    const snapshot = await checkedSnapshot(members, place, clusterId, progress, opened);
    const [{ compactRevision }, events] = [snapshot, snapshot.events(first, last)];
    const next = (): KeyEvent | undefined => {
      try {
        const { done, value } = events.next();
        return done ? undefined : [value[0], changeOfEvent(value[1], value[2])];
      } catch (error) {
        throw explanationOf(error);
      }
    };
    const kept = opened.move();
    return { compactRevision, revisions: wholeRevisions(next), [Symbol.dispose]: () => kept.dispose() };
  });
}

function usersIn({ users: rows, authRevision, names, usersProblem }: EtcdSnapshot): SnapshotUsers {
  const { isEnabled } = metaOf(rows);
  const problem =
    usersProblem && `The standby cannot copy etcd's users: ${usersProblem}; change that in etcd`;
  const stamp = usersStamp(authRevision, isEnabled);
  return { isEnabled, stamp, names: namesText(names.users, names.roles), rows, problem };
}

function explained<Result>(work: () => Promise<Result>): Promise<Result> {
  return work().catch((error: unknown) => {
    throw explanationOf(error);
  });
}

function explanationOf(error: unknown): unknown {
  if (error instanceof DecodeError || error instanceof RemoteError)
    return new SourceError("unreachable", `The snapshot of etcd is corrupt: ${error.message}`);
  if (!(error instanceof KvraftError)) return error;
  return new SourceError(error.code === "CORRUPTION" ? "unreachable" : "halted", error.message);
}

async function checkedSnapshot(...words: Parameters<typeof fetchSnapshot>): Promise<EtcdSnapshot> {
  const [{ clock }, , , progress] = words;
  const { snapshot } = await fetchSnapshot(...words);
  await runInSlices(snapshot.checkUsers(), ({ done, total }) => progress("reading", done, total), clock);
  return snapshot;
}

function fetchSnapshot(
  members: EtcdMembers,
  place: ScratchPlace,
  clusterId: string | undefined,
  progress: Progress,
  opened: DisposableStack,
): Promise<{ snapshot: EtcdSnapshot; state: EtcdState; clusterId: string }> {
  return members.askCluster(clusterId, async (link) => {
    const state = await stateOf(link);
    checkSpace(place, state.fileBytes);
    const file = openScratchFile(place);
    try {
      await download(members, link, file, progress);
    } catch (error) {
      file.close();
      throw error;
    }
    opened.defer(() => file.close());
    // SQLite needs a real directory, but a simulated etcd comes with a simulated disk.
    const options = {
      scratchDirectory: place.env.grpc === undefined ? place.directory : undefined,
      isLenient: true,
    };
    const snapshot = opened.adopt(new EtcdSnapshot(`etcd at ${link.name}`, file, options), (each) =>
      each.close(),
    );
    return { snapshot, state, clusterId: link.clusterId };
  });
}

/** Throws if a snapshot does not fit. The message has no sizes, because each new error text is committed and logged. */
function checkSpace(place: ScratchPlace, bytes: number): void {
  if (freeScratchBytes(place) >= bytes + Math.min(bytes, spareBytesMax)) return;
  throw new SourceError(
    "halted",
    `Cannot fetch a snapshot of etcd: ${place.directory} lacks the free space for a copy of etcd's database ("etcdctl ` +
      'endpoint status" shows its size). Free space on that disk, or defragment etcd',
  );
}

function download(members: EtcdMembers, link: MemberLink, file: DiskFile, progress: Progress): Promise<void> {
  const { clock } = members;
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  let [done, total, heardAtMs] = [0, 0, clock.monotonicMs()];
  /** The time at which the bytes so far would have arrived at the rate limit. */
  let dueMs = heardAtMs;
  const scope = new Scope(members.scope);
  const resumption = new Task(scope, () => void stream.exchange.resume());
  const stalled = (): void => reject(new RemoteError({ kind: "broken", text: "its snapshot has stalled" }));
  const orFail = (work: () => void): void => {
    try {
      work();
    } catch (error) {
      reject(error);
    }
  };
  const write = (bytes: Uint8Array): void => {
    const { blob, remainingBytes } = responseOf("Snapshot", bytes);
    file.write(done, blob);
    done += blob.length;
    total = done + Number(remainingBytes);
    heardAtMs = clock.monotonicMs();
    dueMs = Math.max(dueMs, heardAtMs) + blob.length / bytesPerMsMax;
    if (dueMs - heardAtMs < burstBytes / bytesPerMsMax) return;
    stream.exchange.pause();
    resumption.start(dueMs - heardAtMs);
  };
  scope.every(checkEveryMs, () => {
    if (clock.monotonicMs() - heardAtMs > silenceMsMax) stalled();
    else if (total > 0) orFail(() => progress("fetching", done, total));
  });
  const stream = link.stream(
    "Snapshot",
    {},
    (bytes) => orFail(() => write(bytes)),
    (error) => (error === undefined ? resolve() : reject(error)),
  );
  scope.onClose(stalled);
  scope.onClose(stream.close);
  return promise.finally(() => scope.close());
}
