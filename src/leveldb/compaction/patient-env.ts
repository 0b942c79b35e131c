import { lacksDescriptor } from "../../env/error-code.ts";
import type { WorkerEnv } from "../../env/workers.ts";
import { messageOf } from "../../lib/error.ts";

export const descriptorRetryMs = 50;

export function waitingLine(error: unknown): string {
  return `The store waits for a free file descriptor: ${messageOf(error)}`;
}

/**
 * Returns an environment whose calls wait while no file descriptor is free. Such a call has changed nothing, unlike a
 * failed write. Meanwhile the store looks as if its disk hung, so a leader hands over. `env` must come from
 * `checkedEnv`, whose calls are plain functions.
 */
export function patientEnv(env: WorkerEnv, report: (line: string) => void): WorkerEnv {
  const { disk, tables } = env;
  const patient =
    <Args extends unknown[], Result>(call: (...args: Args) => Result) =>
    (...args: Args): Result => {
      for (let isFirst = true; ; isFirst = false) {
        try {
          return call(...args);
        } catch (error) {
          if (!lacksDescriptor(error)) throw error;
          if (isFirst) report(waitingLine(error));
          env.sleep(descriptorRetryMs);
        }
      }
    };
  const open = patient((path: string) => {
    // Reads must wait for a descriptor too, because they reopen a file that the table cache has closed.
    const table = tables.open(path);
    const [block, blocks] = [patient(table.block.bind(table)), patient(table.blocks.bind(table))];
    return { block, blocks, close: () => table.close() };
  });
  return {
    ...env,
    disk: { ...disk, open: patient(disk.open), syncFolder: patient(disk.syncFolder) },
    tables: { ...tables, begin: patient(tables.begin), open },
  };
}
