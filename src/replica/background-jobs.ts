/** Work that a member does unasked. */
export interface BackgroundJob {
  /** Called several times a second. */
  tick?(): void;
  lostLeadership?(): void;
  stop?(): void;
}

/** The jobs of one member. They are called in the order in which they were added. */
export class BackgroundJobs implements BackgroundJob {
  readonly #jobs: BackgroundJob[] = [];

  add<Job extends BackgroundJob>(job: Job): Job {
    this.#jobs.push(job);
    return job;
  }

  tick(): void {
    for (const job of this.#jobs) job.tick?.();
  }

  lostLeadership(): void {
    for (const job of this.#jobs) job.lostLeadership?.();
  }

  stop(): void {
    for (const job of this.#jobs) job.stop?.();
  }
}
