/** The helper process of `job-process.ts`. */
import { type HelperParent, serveHelper } from "../../env/helper.ts";
import { checkRoomBeside } from "../../env/storage/shared-disk.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { type Job, type JobHost, openJobStorage, runJob } from "./backup-job.ts";
import { ChainWriter } from "./chain-writer.ts";
import type { HelperTask, JobPiece, JobSnapshot, WriterCall } from "./job-process.ts";

export function serveBackupJob(): Promise<void> {
  return serveHelper(async (parent) => {
    const { kind, job } = (await parent.ask("task")) as HelperTask;
    if (kind === "increments") return serveWriter(job, parent);
    return runJob(job, {
      open: (check) => openSnapshot(parent, check),
      moved: parent.moved,
      beginChain: kind === "backup for a chain" ? (parent.ask as JobHost["beginChain"]) : undefined,
    });
  });
}

async function serveWriter({ settings, spool }: Job, { ask, moved }: HelperParent): Promise<never> {
  const storage = await openJobStorage(settings, moved);
  const writer = new ChainWriter(storage, (bytes) => {
    if (storage.folder !== undefined) checkRoomBeside(spool.dataDir, storage.folder, bytes);
  });
  for (let question: unknown = "ready"; ; ) {
    const { method, args } = (await ask(question)) as WriterCall;
    question = { value: await Reflect.apply(writer[method], writer, args) };
  }
}

async function openSnapshot(
  { ask }: HelperParent,
  check: (chunk: Bytes) => void,
): ReturnType<JobHost["open"]> {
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
      }
    },
  };
  return snapshot;
}
