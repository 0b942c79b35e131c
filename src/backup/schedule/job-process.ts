/** Runs all access to the backup storage in helper processes. `job-helper.ts` is the helpers' side. */
import { type Helper, startHelper } from "../../env/helper.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { BackupOrder, BackupResult, DatedSnapshot } from "./backup-job.ts";
import type { BackupMemberCalls } from "./backup-member-calls.ts";
import type { JobSetup } from "./job-storage.ts";
import type { TestOrder, TestResult } from "./restore-test.ts";

export type JobSnapshot = Pick<
  DatedSnapshot,
  "clusterId" | "index" | "term" | "bytes" | "revision" | "timeMs"
>;
/** The next chunk of the snapshot or, after the last chunk, the total number of rows. */
export type JobPiece = { readonly chunk?: Bytes; readonly rowCount?: number | undefined };

/** The task that the server gives a helper process when the helper first asks. */
export type HelperTask = { readonly setup: JobSetup } & (
  | { readonly kind: "backup"; readonly order: BackupOrder }
  | { readonly kind: "test"; readonly order: TestOrder }
  | { readonly kind: "saver" }
);

export interface BackupMemberCall {
  readonly part: keyof BackupMemberCalls;
  readonly method: string;
  readonly args: unknown[];
}

/**
 * A helper that is silent for this long is ended. A request to S3 reports progress until its own timeout, whose message is
 * more helpful.
 */
const silenceMsMax = 120_000;

/** Runs one helper of each kind at a time. */
export class JobProcesses {
  readonly #helpers = new Map<HelperTask["kind"], Helper>();

  /** Makes a full backup from the rows of a snapshot. */
  async backUp(
    setup: JobSetup,
    order: BackupOrder,
    open: () => Promise<DatedSnapshot>,
  ): Promise<BackupResult> {
    let snapshot: DatedSnapshot;
    let chunks: AsyncIterator<Bytes>;
    const answer = async (question: unknown): Promise<unknown> => {
      if (question === "open") {
        snapshot = await open();
        chunks = snapshot[Symbol.asyncIterator]();
        const { clusterId, index, term, bytes, revision, timeMs } = snapshot;
        return { clusterId, index, term, bytes, revision, timeMs } satisfies JobSnapshot;
      }
      const { done, value } = await chunks.next();
      // Copy the chunk, because a view would be sent with its whole underlying buffer.
      return (done ? { rowCount: snapshot.rowCount } : { chunk: new Uint8Array(value) }) satisfies JobPiece;
    };
    return (await this.#start({ kind: "backup", setup, order }, answer).result) as BackupResult;
  }

  async testRestore(setup: JobSetup, order: TestOrder, signal: AbortSignal): Promise<TestResult> {
    const { result, stop } = this.#start({ kind: "test", setup, order });
    signal.addEventListener("abort", stop);
    return (await result) as TestResult;
  }

  /** Starts the backup member's helper process, which runs until `stop`. `ended` rejects when the process is gone. */
  openBackupMember(setup: JobSetup): BackupMemberCalls & { readonly ended: Promise<unknown> } {
    const helper = this.#start({ kind: "saver", setup });
    const remote = <Part extends keyof BackupMemberCalls>(part: Part) =>
      new Proxy({} as BackupMemberCalls[Part], {
        get:
          (_, method: string) =>
          (...args: unknown[]) =>
            helper.call({ part, method, args } satisfies BackupMemberCall),
      });
    return { writer: remote("writer"), watch: remote("watch"), ended: helper.result };
  }

  /** Stops all helpers, and resolves when each has ended or has been abandoned. */
  async stop(): Promise<void> {
    const helpers = [...this.#helpers.values()];
    for (const helper of helpers) helper.stop();
    await Promise.allSettled(helpers.map(({ result }) => result));
  }

  #start(task: HelperTask, answer?: (question: unknown) => Promise<unknown>): Helper {
    if (this.#helpers.get(task.kind)?.hasExited === false)
      throw new Error(
        `the process of the last backup attempt cannot be killed; check whether ${task.setup.settings.to} hangs`,
      );
    const helper = startHelper({
      argument: "--backup-job",
      entry: new URL("job-main.ts", import.meta.url),
      answer: async (question) => (question === "task" ? task : answer?.(question)),
      silenceMsMax,
    });
    this.#helpers.set(task.kind, helper);
    return helper;
  }
}
