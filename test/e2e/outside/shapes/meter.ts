/** Measures what one bulk operation costs the processes in some cgroups. No figure is a wall time. */
import { readFileSync } from "node:fs";
import type { LimitedCluster } from "../cgroups.ts";

export interface Cost {
  /** The most anonymous memory of any server with its helpers, and that of the command. */
  serverMiB: number;
  commandMiB: number;
  /** The most CPU time that a server's event loop has spent while a probe waited for it. */
  blockedMs: number;
  /** The CPU time of the servers, their helpers and the commands. */
  cpuMs: number;
  /** Why the operation has not finished. */
  failure?: string;
}

const sampleEveryMs = 20;

function procFile(path: string): string | undefined {
  try {
    return readFileSync(`/proc/${path}`, "utf8");
  } catch {
    return undefined;
  }
}

/** The CPU time of the main thread, or NaN once the process has exited. */
const loopMsOf = (pid: number): number =>
  Number.parseInt(procFile(`${pid}/task/${pid}/schedstat`) ?? "", 10) / 1e6;

/** Includes the children that have exited. A clock tick has 10 ms. */
function cpuMsOf(pid: number): number {
  const fields = procFile(`${pid}/stat`)?.split(") ")[1]?.split(" ").slice(11, 15) ?? [];
  return 10 * fields.reduce((sum, ticks) => sum + Number(ticks), 0);
}

/**
 * Sends requests until `isOver` or until the connection closes. Reports the CPU time that the server has spent without
 * answering one. That is a lower bound, however late this process is scheduled.
 */
async function probeLoop(
  pid: number,
  address: string,
  isOver: () => boolean,
  blocked: (ms: number) => void,
): Promise<void> {
  let [answers, isClosed] = [0, false];
  const socket = await Bun.connect({
    hostname: "127.0.0.1",
    port: Number(address.split(":")[1]),
    socket: {
      data(_, bytes) {
        if (bytes.includes("HTTP/1.1")) answers++;
      },
      close() {
        isClosed = true;
      },
      error() {},
    },
  }).catch(() => undefined);
  for (let asked = 0; socket !== undefined && !isClosed && !isOver(); await Bun.sleep(sampleEveryMs)) {
    socket.write(`GET /version HTTP/1.1\r\nHost: ${address}\r\n\r\n`);
    asked++;
    for (const beganMs = loopMsOf(pid); answers < asked && !isClosed && !isOver();) {
      const spentMs = loopMsOf(pid) - beganMs;
      await Bun.sleep(5);
      // The event loop polls the socket before this resolves.
      await new Promise(setImmediate);
      // A new process loads its code until its first answer.
      if (answers < asked && answers > 0 && spentMs > 0) blocked(spentMs);
    }
  }
  socket?.terminate();
}

/** `sites` have one server each, which may start and stop during `work`. `work` adds the CPU time of its commands. */
export async function measure(
  sites: readonly LimitedCluster[],
  commands: LimitedCluster,
  work: (cost: Cost) => Promise<void>,
): Promise<Cost> {
  const cost: Cost = { serverMiB: 0, commandMiB: 0, blockedMs: 0, cpuMs: 0 };
  const pidsOf = (site: LimitedCluster) =>
    site.servers.filter((each) => each.isRunning).map(({ pid }) => pid);
  const killCount = () => [...sites, commands].reduce((sum, { kills }) => sum + kills[0]!, 0);
  const cpuBefore = new Map(sites.flatMap(pidsOf).map((pid) => [pid, cpuMsOf(pid)]));
  const cpuAfter = new Map<number, number>();
  const killsBefore = killCount();
  let isOver = false;
  const sample = (): void => {
    cost.serverMiB = Math.max(cost.serverMiB, ...sites.flatMap((site) => site.anonymousMebibytes));
    cost.commandMiB = Math.max(cost.commandMiB, ...commands.anonymousMebibytes);
    for (const pid of sites.flatMap(pidsOf)) cpuAfter.set(pid, cpuMsOf(pid) || cpuAfter.get(pid) || 0);
  };
  const untilKill = async (): Promise<void> => {
    for (; !isOver && killCount() === killsBefore; await Bun.sleep(sampleEveryMs)) sample();
  };
  const probe = async (site: LimitedCluster): Promise<void> => {
    for (; !isOver; await Bun.sleep(sampleEveryMs))
      for (const pid of pidsOf(site)) {
        const blocked = (ms: number) => (cost.blockedMs = Math.max(cost.blockedMs, ms));
        await probeLoop(pid, site.etcdAddress(0), () => isOver, blocked);
      }
  };
  const probes = sites.map(probe);
  await Promise.race([work(cost), untilKill()]).catch((error: unknown) => {
    cost.failure = String(error).slice(0, 500);
  });
  isOver = true;
  await Promise.all(probes);
  sample();
  for (const [pid, ms] of cpuAfter) cost.cpuMs += ms - (cpuBefore.get(pid) ?? 0);
  // A copy, because work that a kill has cut short may still add to `cost`.
  return { ...cost, ...(killCount() > killsBefore && { failure: "killed" }) };
}
