import type { DownloadHead } from "../backup/download.ts";
import { saveSnapshot } from "../backup/save.ts";
import { SpooledState } from "../backup/spooled-state.ts";
import { serveSpool } from "../env/spool.ts";

/** An export asks after so many keys whether its client is still there. */
const keysPerStep = 1024;

/** The entry point of the thread that writes a backup for a download. */
export function serveBackupThread(): Promise<void> {
  return serveSpool<DownloadHead>(async (path, { version, format, ...head }, rows, proceed) => {
    const now = new Date();
    if (format === "kvraft") {
      const options = { createdAt: now.toISOString(), version, progress: () => {} };
      await saveSnapshot(path, async () => Object.assign(rows, head), options);
      return [];
    }
    const { exportToEtcd, exportedRowBytes } = await import("../etcd-format/snapshot/export.ts");
    const directory = path.slice(0, path.lastIndexOf("/"));
    using from = new SpooledState(directory);
    await from.fill(rows);
    const { bytes, keys } = from.backup;
    await proceed(bytes + keys * exportedRowBytes);
    using steps = exportToEtcd({
      from,
      to: path,
      directory,
      nowMs: now.getTime(),
      lastEvents: from.lastEvents(),
      accepted: ["empty key"],
      withHash: false,
    });
    for (let count = 1; ; count++) {
      const step = steps.next();
      if (step.done) return step.value.warnings;
      if (count % keysPerStep === 0) await proceed(0);
    }
  });
}
