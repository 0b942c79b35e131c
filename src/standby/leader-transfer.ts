import { LeaderTask } from "./leader-task.ts";

const askEveryMs = 1_000;

/**
 * The task of a fenced cluster's leader that lacks the setting: it hands over to a member that has it. So the cluster
 * follows its successor as soon as a rolling restart has reached one server, and is ready for the rest of that restart.
 */
export class LeaderTransfer extends LeaderTask {
  protected async step(): Promise<number> {
    await this.transferIfCutOff();
    return askEveryMs;
  }
}
