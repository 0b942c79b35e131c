import { code } from "../../etcd-format/errors.ts";
import { idOf, leaseOf } from "../../etcd-format/translation.ts";
import { type OldEtcd, SourceError, type SourceState } from "../source.ts";
import { alarmAction, corruptAlarm, spaceAlarm } from "./alarm-list.ts";
import { clusterMinorOf } from "./cluster-version.ts";
import { type EtcdMembers, newestRevision } from "./etcd-members.ts";
import { stateOf } from "./etcd-state.ts";
import { type MemberLink, RemoteError } from "./member-link.ts";

/** From etcd 3.6 on, each kind of alarm has a guard of its own. */
const ownGuardsMinor = 6;
/** From this patch release of etcd 3.5 on, etcd still checks permissions while an alarm is raised. */
const safePatchOf35 = 36;

/**
 * Raises and lifts the alarms with which a promotion stops etcd's writes.
 *
 * etcd 3.4 and 3.5 have one write guard for all alarms, and replace the guard when the first alarm of a kind is raised or
 * the last alarm of a kind is cleared. So a put that exceeds the quota would raise NOSPACE and end the effect of CORRUPT. On
 * these versions the fence raises NOSPACE itself before CORRUPT, so that no later NOSPACE is the first of its kind.
 */
export class EtcdFence implements OldEtcd {
  readonly #members: EtcdMembers;
  readonly #changed: () => void;

  /** Calls `changed` after each change of etcd's alarms. */
  constructor(members: EtcdMembers, changed: () => void) {
    this.#members = members;
    this.#changed = changed;
  }

  async raise(attempt: string, clusterId: string, isWanted = (): boolean => true): Promise<void> {
    await this.#members.askCluster(clusterId, async (link) => {
      const { fences, spaceAlarms } = await stateOf(link);
      // A fence of kvraft 0.9.0 has only CORRUPT. Raising the first NOSPACE after that fence would replace the guard.
      const isSafe = fences.length === 0 || spaceAlarms.length > 0;
      const needsSpaceAlarm = isSafe && (await clusterMinorOf(link)) < ownGuardsMinor;
      if (!isWanted()) return;
      if (needsSpaceAlarm) await setAlarm(link, alarmAction.activate, spaceAlarm, attempt);
      await setAlarm(link, alarmAction.activate, corruptAlarm, attempt);
    });
    this.#changed();
  }

  async lift(attempt: string): Promise<void> {
    await this.#members.ask(async (link) => {
      for (const alarm of [corruptAlarm, spaceAlarm])
        await setAlarm(link, alarmAction.deactivate, alarm, attempt);
    });
    this.#changed();
  }

  async renewFence(
    attempt: string,
    { clusterId, spaceAlarms }: SourceState,
    hasStood: boolean,
  ): Promise<boolean> {
    // etcd logs each refused write, so test the guard only if something may have replaced it.
    if (hasStood && spaceAlarms?.includes(attempt)) return false;
    const hasFallen = await this.#members.askCluster(
      clusterId,
      async (link) => (await clusterMinorOf(link)) < ownGuardsMinor && !(await refusesWrites(link)),
    );
    if (!hasFallen) return false;
    const wasListed = await this.#members.askCluster(clusterId, (link) =>
      setAlarm(link, alarmAction.deactivate, corruptAlarm, attempt),
    );
    // If the alarm was not listed, an operator has disarmed it meanwhile to roll back to etcd.
    if (wasListed) await this.raise(attempt, clusterId);
    return wasListed;
  }

  fenceRisks(hasUsers: boolean): Promise<string[]> {
    return this.#members.ask(async (link) => {
      if ((await clusterMinorOf(link)) >= ownGuardsMinor) return [];
      const falls =
        "etcd before 3.6 also gets the alarm NOSPACE, and takes writes again if that one is disarmed alone. This cluster " +
        "then renews the fence, and reports any write. Stop etcd right after the promotion";
      const [, minor, patch] = link.version.split(".").map((part) => Number.parseInt(part, 10));
      const isSafe = minor! > 5 || (minor === 5 && patch! >= safePatchOf35);
      // Warn even if this member's release is safe, because the other members may run older ones.
      const who = isSafe ? `any member that is older than 3.5.${safePatchOf35}` : `etcd ${link.version}`;
      const opens =
        `under the fence, ${who} checks no permission for changes of users and roles, so each of its users can become ` +
        `root and read all keys. Upgrade all members to 3.5.${safePatchOf35}, or keep the users away until etcd is stopped`;
      return hasUsers ? [falls, opens] : [falls];
    });
  }

  leases(clusterId: string): Promise<string[]> {
    return this.#members.askCluster(clusterId, async (link) => {
      await newestRevision(link);
      return (await link.call("LeaseLeases", {})).leases.map(({ ID }) => leaseOf(ID));
    });
  }

  remainingMs(leases: readonly string[], clusterId: string): Promise<(number | undefined)[]> {
    return this.#members.askCluster(clusterId, (link) =>
      Promise.all(
        leases.map(async (lease) => {
          const { TTL, grantedTTL } = await link.call("LeaseTimeToLive", { ID: idOf(lease) });
          // etcd truncates the TTL to seconds. Under the fence, the TTL keeps falling below 0.
          return grantedTTL === 0n ? undefined : 1000 * Number(TTL + 1n);
        }),
      ),
    );
  }
}

/** Resolves with whether etcd's answer names the alarm. After a deactivation, true means that the alarm had been raised. */
async function setAlarm(link: MemberLink, action: number, alarm: number, attempt: string): Promise<boolean> {
  try {
    return (await link.call("Alarm", { action, alarm, memberID: BigInt(`0x${attempt}`) })).alarms.length > 0;
  } catch (error) {
    if (!(error instanceof RemoteError) || error.code !== code.unimplemented) throw error;
    const wayOut = "If it is kvraft, name it by kvraft:// in standby.of, and seed the standby again";
    throw new SourceError("halted", `${link.name} takes no alarm, so it cannot be fenced. ${wayOut}`);
  }
}

/**
 * Tests the fence by revoking lease 0. No lease has that id, so nothing changes, but the guard treats the call as a write.
 */
async function refusesWrites(link: MemberLink): Promise<boolean> {
  try {
    await link.call("LeaseRevoke", { ID: 0n });
    return false;
  } catch (error) {
    if (error instanceof RemoteError && (error.code === code.dataLoss || error.code === code.notFound))
      return error.code === code.dataLoss;
    throw error;
  }
}
