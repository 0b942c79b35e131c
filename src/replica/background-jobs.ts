import { Scope } from "../env/tasks/scope.ts";

/** Work that a member does unasked. */
export interface BackgroundJob {
  /** Called several times a second. */
  tick?(): void;
  lostLeadership?(): void;
  stop?(): void;
}

/** The scope of one node, with its jobs. They are called in the order in which they were added. */
export class BackgroundJobs extends Scope {
  readonly #jobs: BackgroundJob[] = [];

  add<Job extends BackgroundJob>(job: Job): Job {
    this.assertOpen();
    this.#jobs.push(job);
    this.onClose(() => job.stop?.());
    return job;
  }

  tick(): void {
    this.assertOpen();
    // A job may stop the node.
    for (const job of this.#jobs) if (!this.isClosed) job.tick?.();
  }

  lostLeadership(): void {
    for (const job of this.#jobs) job.lostLeadership?.();
  }
}
