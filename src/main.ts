// Every thread and process of the binary begins with this file. Each loads only its own code, which saves memory and
// start-up time.
if (!Bun.isMainThread) void runThread();
else if (process.argv[2] === "--backup-job" && process.send !== undefined)
  void import("./backup/schedule/job-helper.ts").then(({ serveBackupJob }) => serveBackupJob());
else void import("./cli/main/program.ts").then(({ runProgram }) => runProgram());

/**
 * The entry point of a background thread. It runs either the store's worker, which flushes and merges files, or the code
 * that writes a backup for a download.
 */
async function runThread(): Promise<void> {
  const { isWorker, serveWorker } = await import("./env/bun-workers.ts");
  if (isWorker()) {
    const { Compactor } = await import("./leveldb/compaction/compactor.ts");
    serveWorker((env, send) => new Compactor(env, send));
  } else {
    const { serveBackupThread } = await import("./server/backup-thread.ts");
    await serveBackupThread();
  }
}
