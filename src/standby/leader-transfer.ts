import { LeaderTask } from "./leader-task.ts";

const askEveryMs = 1_000;

/**
 * The leader task of a fenced cluster whose leader lacks `standby.of`: transfer the leadership to a member that has the
 * setting. So the cluster follows its successor as soon as a rolling restart has reached one server, and is ready for the
 * rest of that restart.
 */
export class LeaderTransfer extends LeaderTask {
  protected async step(): Promise<number> {
    await this.transferIfCutOff();
    return askEveryMs;
  }
}
