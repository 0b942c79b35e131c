/** Runs a backup job in a helper process, and feeds it with the rows of a snapshot. */
import { type Helper, serveHelper, startHelper } from "../../env/helper.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { Job, JobHost } from "./backup-job.ts";
import type { JobResult } from "./backup-schedule.ts";

type Snapshot = Awaited<ReturnType<JobHost["open"]>>;
type Head = Pick<Snapshot, "clusterId" | "index" | "term" | "bytes" | "revision">;
/** The next chunk, or the number of rows after the last one. */
type Piece = { readonly chunk?: Bytes; readonly rowCount?: number | undefined };

/** It is longer than the time limit of a request to S3, whose message says more. */
const silenceMsMax = 120_000;

export class JobProcess {
  #helper: Helper | undefined;

  async run(job: Job, open: () => Promise<Snapshot>): Promise<JobResult> {
    if (this.#helper?.hasExited === false)
      throw new Error(
        `the process of the last attempt cannot be ended; check whether ${job.settings.to} hangs`,
      );
    let snapshot: Snapshot;
    let chunks: AsyncIterator<Bytes>;
    const answer = async (question: unknown): Promise<Job | Head | Piece> => {
      if (question === "job") return job;
      if (question === "open") {
        snapshot = await open();
        chunks = snapshot[Symbol.asyncIterator]();
        const { clusterId, index, term, bytes, revision } = snapshot;
        return { clusterId, index, term, bytes, revision };
      }
      const { done, value } = await chunks.next();
      // A view would be sent with its whole buffer.
      return done ? { rowCount: snapshot.rowCount } : { chunk: new Uint8Array(value) };
    };
    const entry = new URL("job-main.ts", import.meta.url);
    this.#helper = startHelper({ argument: "--backup-job", entry, answer, silenceMsMax });
    return (await this.#helper.result) as JobResult;
  }

  stop(): void {
    this.#helper?.stop();
  }
}

/** The entry point of the helper process. */
export function serveBackupJob(): Promise<void> {
  return serveHelper(async ({ ask, moved }) => {
    const { runJob } = await import("./backup-job.ts");
    const open = async (check: (chunk: Bytes) => void) => {
      const snapshot = {
        ...((await ask("open")) as Head),
        rowCount: undefined as number | undefined,
        async *[Symbol.asyncIterator]() {
          for (;;) {
            const { chunk, rowCount } = (await ask("next")) as Piece;
            snapshot.rowCount = rowCount;
            if (chunk === undefined) return;
            check(chunk);
            yield chunk;
          }
        },
      };
      return snapshot;
    };
    return runJob((await ask("job")) as Job, { open, moved });
  });
}
