import type { SourceProbe } from "../api/calls/standby.ts";
import type { Scope } from "../env/tasks/scope.ts";
import { singleFlight } from "../env/tasks/single-flight.ts";
import type { StandbyHost } from "./host.ts";
import { askMembers, type MemberAnswer } from "./members.ts";
import { SourceError, type SourceState, type StandbySource, stateOrFailureOf } from "./source.ts";

/** A member needs up to this long to find that the other cluster is silent. */
const probeMsMax = 8_000;

export type MemberProbe = MemberAnswer<"probe">;

/**
 * Finds out which members reach the other cluster, so that one of them can take over. A firewall, a route or a
 * certificate may be wrong on one machine only.
 */
export class Reachability {
  readonly #host: StandbyHost;
  readonly #source: StandbySource | undefined;

  constructor(host: StandbyHost, source: StandbySource | undefined) {
    this.#host = host;
    this.#source = source;
  }

  /** Resolves with what this member finds at `standby.of`. */
  async probe(): Promise<SourceProbe> {
    const probe = toProbe(this.#source && (await stateOrFailureOf(this.#source)));
    if (probe.clusterId !== undefined && probe.clusterId === this.#host.replica.machine.role.other?.clusterId)
      this.reached();
    return probe;
  }

  /** Called when this member has reached the other cluster. */
  reached(): void {
    this.#host.replica.leadership.reachedSource();
  }

  /** Resolves with the other members' probes, or at once with the probe of the first voter that reaches `clusterId`. */
  probeFromMembers(clusterId: string): Promise<MemberProbe[]> {
    const asked = askMembers(this.#host.replica, "probe", probeMsMax);
    const { promise, resolve } = Promise.withResolvers<MemberProbe[]>();
    for (const each of asked)
      void each.then((probe) => reachingVoter([probe], clusterId) && resolve([probe]));
    void Promise.all(asked).then(resolve);
    return promise;
  }

  /** Offers the probe's member as a successor, and resolves with true if this member has stopped leading. */
  transferTo({ nodeId }: MemberProbe): Promise<boolean> {
    return this.#host.replica.leadership.missedSource(nodeId, this.#host.scope);
  }

  /**
   * Transfers the leadership if this member does not reach `clusterId` and another voter does, and resolves with true if so.
   * All members use the same probe, so the leadership does not circle when all of them fail alike.
   */
  readonly transferIfCutOff = singleFlight(async (clusterId: string, leadership: Scope) => {
    const { members, leadership: policy } = this.#host.replica;
    if (members.others.length === 0 || policy.isBackingOff) return false;
    if ((await this.probe()).clusterId === clusterId || leadership.isClosed) return false;
    const voter = reachingVoter(await this.probeFromMembers(clusterId), clusterId);
    if (voter === undefined || leadership.isClosed) return false;
    return this.transferTo(voter);
  });
}

/** Turns the source's state or error into a probe. `found` is undefined without the setting `standby.of`. */
export function toProbe(found: SourceState | SourceError | undefined): SourceProbe {
  if (found === undefined || found instanceof SourceError)
    return { isRefused: found !== undefined && found.trouble.kind !== "unreachable" };
  return { isRefused: false, clusterId: found.clusterId };
}

export function reachingVoter(probes: readonly MemberProbe[], clusterId: string): MemberProbe | undefined {
  return probes.find(
    ({ isVoter, answer }) => isVoter && typeof answer !== "string" && answer.clusterId === clusterId,
  );
}
