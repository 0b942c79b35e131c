/** Fetches and reads the snapshots of a running etcd. */
import { restoredState } from "../../backup/restored-state.ts";
import type { DiskFile } from "../../env/disk/disk.ts";
import type { Env } from "../../env/env.ts";
import { runInTurns } from "../../env/in-turns.ts";
import { KvraftError } from "../../lib/error.ts";
import type { ExaminationProgress } from "../../lib/examination.ts";
import { SourceError, type SourceSnapshot, type StandbySource } from "../../standby/source.ts";
import { EtcdSnapshot } from "../snapshot/etcd-snapshot.ts";
import type { EtcdMembers } from "./etcd-members.ts";
import { stateOf } from "./etcd-state.ts";
import { metaOf, type SnapshotUsers, usersStamp } from "./etcd-users.ts";
import { type MemberLink, RemoteError, responseOf } from "./member-link.ts";
import { changeOfEvent, digestOf, lastOfEachKey } from "./revisions.ts";

type Progress = Parameters<StandbySource["snapshot"]>[1];
type SnapshotEnv = Pick<Env, "clock" | "disk" | "random32" | "grpc">;

/** A snapshot is given up if none of it has come for this long. */
const silenceMsMax = 15_000;
const checkEveryMs = 250;

export async function seedFrom(
  members: EtcdMembers,
  env: SnapshotEnv,
  folder: string,
  progress: Progress,
): Promise<SourceSnapshot & { readonly users: SnapshotUsers }> {
  using opened = new DisposableStack();
  return await explained(async () => {
    const { snapshot, state, clusterId } = await fetchSnapshot(members, env, folder, progress, opened);
    const shown = ({ done, total }: ExaminationProgress): void => progress("reading", done, total);
    const checked = await runInTurns(snapshot.check(), shown, env.clock);
    const last = snapshot.lastRevision().map(({ kind, kv }) => changeOfEvent(kind !== "put", kv));
    const digest = digestOf(await runInTurns(lastOfEachKey(last), () => {}, env.clock));
    const { revision, bytes } = checked;
    const users = usersIn(snapshot);
    const kept = opened.move();
    return {
      clusterId,
      revision,
      mark: revision,
      position: { index: state.index, term: state.term, digest, usersStamp: users.stamp },
      users,
      level: checked.level,
      bytes,
      chunks: restoredState(checked, snapshot.rows(), revision),
      [Symbol.dispose]: () => kept.dispose(),
    };
  });
}

/** Returns the users of a new snapshot. `progress` throws to end the work. */
export async function usersFrom(
  members: EtcdMembers,
  env: SnapshotEnv,
  folder: string,
  progress: () => void,
): Promise<SnapshotUsers> {
  using opened = new DisposableStack();
  return await explained(async () => {
    const { snapshot } = await fetchSnapshot(members, env, folder, progress, opened);
    await runInTurns(snapshot.checkUsers(), progress, env.clock);
    return usersIn(snapshot);
  });
}

function usersIn({ users: rows, authRevision }: EtcdSnapshot): SnapshotUsers {
  return { rows, stamp: usersStamp(authRevision, metaOf(rows).isEnabled) };
}

async function explained<Result>(work: () => Promise<Result>): Promise<Result> {
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    throw new SourceError(error.code === "CORRUPTION" ? "unreachable" : "halted", error.message);
  }
}

function fetchSnapshot(
  members: EtcdMembers,
  env: SnapshotEnv,
  folder: string,
  progress: Progress,
  opened: DisposableStack,
) {
  return members.ask(async (link) => {
    const state = await stateOf(link);
    const path = `${folder}/scratch-etcd-${env.random32().toString(16)}`;
    const file = env.disk.open(path, "create");
    try {
      // The file has the hashes of passwords. Without a name, it does not outlive a crash.
      env.disk.remove(path);
      await download(members, link, file, progress);
    } catch (error) {
      file.close();
      throw error;
    }
    opened.defer(() => file.close());
    // SQLite needs a real folder, and a replaced etcd comes with a simulated disk.
    const place = { scratchFolder: env.grpc === undefined ? folder : undefined };
    const snapshot = opened.adopt(new EtcdSnapshot(`etcd at ${link.name}`, file, place), (each) =>
      each.close(),
    );
    return { snapshot, state, clusterId: link.clusterId };
  });
}

function download(members: EtcdMembers, link: MemberLink, file: DiskFile, progress: Progress): Promise<void> {
  const { clock } = members;
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  let [done, total, heardAtMs] = [0, 0, clock.monotonicMs()];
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
  };
  const check = (): void => {
    if (members.isClosed || clock.monotonicMs() - heardAtMs > silenceMsMax)
      throw new RemoteError({ kind: "broken", text: "its snapshot has stalled" });
    if (total > 0) progress("fetching", done, total);
    timer = clock.after(checkEveryMs, () => orFail(check));
  };
  const stream = link.stream(
    "Snapshot",
    {},
    (bytes) => orFail(() => write(bytes)),
    (error) => (error === undefined ? resolve() : reject(error)),
  );
  let timer = clock.after(checkEveryMs, () => orFail(check));
  return promise.finally(() => {
    timer.cancel();
    stream.close();
  });
}
