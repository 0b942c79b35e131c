import { isStandbyLagging, thresholds } from "../../../api/conditions.ts";
import type { EtcdHost, ForwardingReport, SourceAlarm } from "../../../service/port-host.ts";
import type { MemberServices } from "../../../service/services.ts";
import { clusterMinorOf } from "../../../standby/etcd/cluster-version.ts";
import type { EtcdSource } from "../../../standby/etcd/etcd-source.ts";
import { type EtcdState, stateOf } from "../../../standby/etcd/etcd-state.ts";
import { SourceError } from "../../../standby/source.ts";
import { foreignAlarmsOf } from "./alarms.ts";
import { forwards } from "./forwarded-call.ts";
import { authEnabledText, followsEtcd, hasHalted, isTooOld, tooOldText } from "./preconditions.ts";

const probeEveryMs = 1_000;
/** etcd counts as unreachable after this many ms without an answer. An election in etcd takes less. */
const silenceMsMax = 5_000;
const seeStatus = '"kvraft status" has the cause and the remedy';

/**
 * Whether a member with `standby.forward` can answer as etcd would. Each member probes etcd itself, because each forwards
 * on a connection of its own.
 */
export class ForwardingHealth implements ForwardingReport {
  readonly #host: EtcdHost;
  #answer: { readonly atMs: number; readonly state: EtcdState; readonly isTooOld: boolean } | undefined;
  #hasProbeFailed = false;
  #probeDueMs = 0;

  constructor(host: EtcdHost) {
    this.#host = host;
  }

  get problem(): string | undefined {
    const { services, env } = this.#host;
    const { member } = services;
    if (member?.standby.settings?.forward !== true) return undefined;
    const { standby, users } = member;
    // Report no misconfiguration until this member has caught up: while it is joining, its state looks like a new primary's.
    if (!followsEtcd(standby.record))
      return services.ageMs === undefined ? undefined : standby.misconfiguration;
    if (hasHalted(standby.record)) return `The standby has halted, and forwards nothing; ${seeStatus}`;
    if (users.meta.isEnabled) return authEnabledText;
    const answer = this.#answer;
    if (this.#hasProbeFailed && env.clock.monotonicMs() - (answer?.atMs ?? -Infinity) > silenceMsMax)
      return "This member cannot reach etcd, so it forwards nothing; check etcd, the network, and standby.of";
    if (answer === undefined) return "This member has not reached etcd yet";
    if (answer.isTooOld) return tooOldText;
    if (isStandbyLagging(standby.lagMs!))
      return `The standby is over ${thresholds.standbyLagMs / 1000} s behind etcd; ${seeStatus}`;
    return undefined;
  }

  /** The alarms that etcd had at the last probe. */
  get alarms(): readonly SourceAlarm[] {
    if (this.#answer === undefined || !forwards({ host: this.#host })) return [];
    return foreignAlarmsOf(this.#answer.state, this.#host.services.requireMember().standby.record);
  }

  /** Begins a probe if one is due. */
  tick(): void {
    if (!forwards({ host: this.#host }) || this.#host.env.clock.monotonicMs() < this.#probeDueMs) return;
    const member = this.#host.services.requireMember();
    // Do not probe while halted or with authentication enabled: nothing is forwarded anyway, and a refused login costs etcd
    // a hash.
    if (!hasHalted(member.standby.record) && !member.users.meta.isEnabled) void this.#probe(member);
  }

  async #probe(member: MemberServices): Promise<void> {
    const { clock } = this.#host.env;
    this.#probeDueMs = Number.POSITIVE_INFINITY;
    try {
      await this.#ask(member);
      this.#hasProbeFailed = false;
    } catch (error) {
      if (!(error instanceof SourceError)) throw error;
      this.#hasProbeFailed = true;
    }
    this.#probeDueMs = clock.monotonicMs() + probeEveryMs;
  }

  async #ask({ standby }: MemberServices): Promise<void> {
    const { services, env } = this.#host;
    const { members } = standby.source as EtcdSource;
    const answer = await members.askCluster(standby.record.other!.clusterId, async (link) => {
      // Ask for etcd's cluster version again: it rises when the last member is upgraded, which need not close this
      // connection.
      if (isTooOld(link)) await clusterMinorOf(link);
      return { state: await stateOf(link), isTooOld: isTooOld(link) };
    });
    // An alarm may belong to a promotion of which this member has not heard yet.
    const hasAlarms = answer.state.fences.length + answer.state.spaceAlarms.length > 0;
    if (!hasAlarms || (await services.catchUp(probeEveryMs)))
      this.#answer = { ...answer, atMs: env.clock.monotonicMs() };
  }
}
