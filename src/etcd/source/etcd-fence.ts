import { SourceError } from "../../standby/source.ts";
import { code } from "../errors.ts";
import type { EtcdMembers } from "./etcd-members.ts";
import { alarmAction, corruptAlarm } from "./etcd-state.ts";
import { RemoteError } from "./member-link.ts";

/** The alarms with which a promotion stops etcd's writes. */
export class EtcdFence {
  readonly #members: EtcdMembers;
  readonly #changed: () => void;

  /** Calls `changed` after each change of etcd's alarms. */
  constructor(members: EtcdMembers, changed: () => void) {
    this.#members = members;
    this.#changed = changed;
  }

  raise(attempt: string, clusterId: string): Promise<void> {
    return this.#alarm(alarmAction.activate, attempt, clusterId);
  }

  lift(attempt: string): Promise<void> {
    return this.#alarm(alarmAction.deactivate, attempt);
  }

  async #alarm(action: number, attempt: string, clusterId?: string): Promise<void> {
    const request = { action, memberID: BigInt(`0x${attempt}`), alarm: corruptAlarm };
    await this.#members.askCluster(clusterId, (link) =>
      link.call("Alarm", request).catch((error: unknown) => {
        if (!(error instanceof RemoteError) || error.code !== code.unimplemented) throw error;
        const wayOut = "If it is kvraft, name it by kvraft:// in standby.of, and seed the standby again";
        throw new SourceError("halted", `${link.name} takes no alarm, so it cannot be fenced. ${wayOut}`);
      }),
    );
    this.#changed();
  }
}
