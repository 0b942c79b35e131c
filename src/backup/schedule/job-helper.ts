/** The helper process of `job-process.ts`. */
import { noteGarbage } from "../../env/collector.ts";
import { type HelperParent, serveHelper } from "../../env/helper.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { type DatedSnapshot, runBackup } from "./backup-job.ts";
import { backupMemberSideOf } from "./backup-member-calls.ts";
import type { BackupMemberCall, HelperTask, JobPiece, JobSnapshot } from "./job-process.ts";
import { type JobSetup, jobStorageOf } from "./job-storage.ts";
import { runRestoreTest } from "./restore-test.ts";

export function serveBackupJob(): Promise<void> {
  return serveHelper(async (parent) => {
    const task = (await parent.ask("task")) as HelperTask;
    if (task.kind === "saver") return serveBackupMember(task.setup, parent);
    const host = { openStorage: jobStorageOf(task.setup, parent.moved), moved: parent.moved };
    if (task.kind === "test") return runRestoreTest(task.setup, task.order, host);
    return runBackup(task.setup, task.order, {
      ...host,
      openSnapshot: (check) => openSnapshot(parent, check),
    });
  });
}

function serveBackupMember(setup: JobSetup, { serve }: HelperParent): Promise<never> {
  const open = jobStorageOf(setup, () => {});
  const side = backupMemberSideOf(
    setup.spool.dataDir,
    (publicKey) => open({ publicKey }),
    () => performance.now(),
  );
  return serve(async (request) => {
    const { part, method, args } = request as BackupMemberCall;
    try {
      return await Reflect.apply(Reflect.get(side[part], method), side[part], args);
    } catch (error) {
      side.failed();
      throw error;
    }
  });
}

async function openSnapshot({ ask }: HelperParent, check: (chunk: Bytes) => void): Promise<DatedSnapshot> {
  const snapshot = {
    ...((await ask("open")) as JobSnapshot),
    rowCount: undefined as number | undefined,
    async *[Symbol.asyncIterator]() {
      for (;;) {
        const { chunk, rowCount } = (await ask("next")) as JobPiece;
        snapshot.rowCount = rowCount;
        if (chunk === undefined) return;
        check(chunk);
        yield chunk;
        noteGarbage(2 * chunk.length);
      }
    },
  };
  return snapshot;
}
