/** A follower loses its packets to or from the leader for a moment, while its clients write. */
import { join } from "node:path";
import { begin, beginOutage, type Direction } from "./faults.ts";
import type { Member } from "./members.ts";

export const interfacesOf = { kvraft: ["etcd's API", "HTTP", "library"], etcd: ["etcd's API"] };

/** Without `ms`, the connections are reset. */
export interface Outage {
  readonly direction: Direction;
  readonly ms?: number;
}

/** Starts the writers on the follower's machine. */
export function writersAt(follower: Member, members: readonly Member[]) {
  const { launcher, address } = follower.machine;
  const program = [process.execPath, join(import.meta.dir, "patient-writers.ts"), address];
  const child = Bun.spawn([...launcher, ...program, ...interfacesOf[follower.system]], { stdin: "pipe" });
  const lines = child.stdout.pipeThrough(new TextDecoderStream()).values();
  const endRound = async () => {
    child.stdin.write("\n");
    await child.stdin.flush();
    return JSON.parse((await lines.next()).value);
  };
  return {
    /** Resolves with what each interface has seen. The fault hits the link to the leader, or to a member if the follower leads. */
    async through({ direction, ms }: Outage) {
      const others = members.filter((member) => member !== follower);
      const statuses = await Promise.all(others.map((member) => member.status()));
      const { machine } = others[statuses.findIndex((status) => status?.leads)] ?? others[0];
      await endRound();
      await Bun.sleep(300);
      if (ms === undefined) await begin({ fault: "resets", direction }, follower.machine, [machine]);
      else await beginOutage(ms, direction, follower.machine, machine);
      await Bun.sleep((ms ?? 0) + 1000);
      return endRound();
    },
    [Symbol.dispose]: () => child.kill(),
  };
}
