/** Runs all that touches the storage in helper processes. `job-helper.ts` is their side. */
import { type Helper, startHelper } from "../../env/helper.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { Job, JobHost } from "./backup-job.ts";
import type { JobResult } from "./backup-schedule.ts";
import type { ChainCalls, ChainTip } from "./chain-writer.ts";

type Snapshot = Awaited<ReturnType<JobHost["open"]>>;
export type JobSnapshot = Pick<Snapshot, "clusterId" | "index" | "term" | "bytes" | "revision">;
/** The next chunk, or the number of rows after the last one. */
export type JobPiece = { readonly chunk?: Bytes; readonly rowCount?: number | undefined };

/** The answer to a helper's first question. */
export interface HelperTask {
  readonly kind: "backup" | "backup for a chain" | "increments";
  readonly job: Job;
}

export interface WriterCall {
  readonly method: keyof ChainCalls;
  readonly args: unknown[];
}

/** It is longer than the time limit of a request to S3, whose message says more. */
const silenceMsMax = 120_000;

/** Runs one helper at a time. */
export class JobProcess {
  #helper: Helper | undefined;

  /** Makes a full backup from the rows of a snapshot. */
  async run(job: Job, open: () => Promise<Snapshot>, beginChain?: JobHost["beginChain"]): Promise<JobResult> {
    let snapshot: Snapshot;
    let chunks: AsyncIterator<Bytes>;
    const answer = async (question: unknown): Promise<unknown> => {
      if (question === "open") {
        snapshot = await open();
        chunks = snapshot[Symbol.asyncIterator]();
        const { clusterId, index, term, bytes, revision } = snapshot;
        return { clusterId, index, term, bytes, revision } satisfies JobSnapshot;
      }
      if (question !== "next") return beginChain?.(question as ChainTip);
      const { done, value } = await chunks.next();
      // A view would be sent with its whole buffer.
      return (done ? { rowCount: snapshot.rowCount } : { chunk: new Uint8Array(value) }) satisfies JobPiece;
    };
    return (await this.#start(
      { kind: beginChain ? "backup for a chain" : "backup", job },
      answer,
    )) as JobResult;
  }

  /** Starts a ChainWriter, which stays until `stop` or until a call fails. It asks for each call with the last result. */
  openWriter(job: Job): ChainCalls {
    let nextCall = Promise.withResolvers<WriterCall>();
    let result: PromiseWithResolvers<unknown> | undefined;
    let failure: unknown;
    const answer = async (question: unknown): Promise<WriterCall> => {
      if (question !== "ready") result!.resolve((question as { value: unknown }).value);
      const call = await nextCall.promise;
      nextCall = Promise.withResolvers();
      return call;
    };
    this.#start({ kind: "increments", job }, answer).catch((error: unknown) => {
      failure = error;
      result?.reject(error);
    });
    const remote = <Method extends keyof ChainCalls>(method: Method) =>
      (async (...args: unknown[]) => {
        if (failure !== undefined) throw failure;
        result = Promise.withResolvers();
        nextCall.resolve({ method, args });
        return result.promise;
      }) as ChainCalls[Method];
    return {
      findTip: remote("findTip"),
      isWhole: remote("isWhole"),
      addBlock: remote("addBlock"),
      append: remote("append"),
    };
  }

  /** Resolves when the helper has ended, or was given up. */
  async stop(): Promise<void> {
    this.#helper?.stop();
    await this.#helper?.result.catch(() => {});
  }

  async #start(task: HelperTask, answer: (question: unknown) => Promise<unknown>): Promise<unknown> {
    if (this.#helper?.hasExited === false)
      throw new Error(
        `the process of the last attempt cannot be ended; check whether ${task.job.settings.to} hangs`,
      );
    this.#helper = startHelper({
      argument: "--backup-job",
      entry: new URL("job-main.ts", import.meta.url),
      answer: async (question) => (question === "task" ? task : answer(question)),
      silenceMsMax,
    });
    return this.#helper.result;
  }
}
