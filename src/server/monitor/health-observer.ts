import {
  checksOf,
  type HealthCheck,
  judge,
  type Messages,
  type Observations,
  type Probe,
} from "../../api/conditions.ts";
import type { BackupStatus, HealthCondition } from "../../api/status.ts";
import type { ServerConfig } from "../../config/config.ts";
import type { Clock } from "../../env/clock.ts";
import { leaseBytesMaxFor, leaseBytesOf } from "../../kv/lease/lease-memory.ts";
import { roleRefusalOf } from "../../kv/standby/refusal.ts";
import { inDialect } from "../../lib/error.ts";
import { outdatedServersOf } from "../../replica/members/file-report.ts";
import { lateVoterProblemOf } from "../../replica/members/late-voters.ts";
import type { ForwardingReport } from "../../service/port-host.ts";
import { watchesMax } from "../../service/watch/watch-limits.ts";
import type { MemoryMonitor } from "../memory-monitor.ts";
import type { Node } from "../node.ts";
import type { ServerSecurity } from "../security/server-security.ts";
import type { NodeLifecycle } from "../start/node-lifecycle.ts";
import { rejoinProblemOf, startConditionOf } from "../start/start-report.ts";

export interface HealthSources {
  readonly config: ServerConfig;
  readonly lifecycle: Pick<NodeLifecycle, "identity" | "node" | "servingNode" | "startState">;
  readonly security: ServerSecurity;
  readonly memory: Pick<MemoryMonitor, "observed" | "limitBytes">;
  readonly isStopping: () => boolean;
  /** The configuration with `servers` and `history` as they were last read. */
  readonly file: () => ServerConfig;
}

/** The parts of a server that start after its member, and only with their settings. */
interface OptionalParts {
  readonly backups: { readonly status: BackupStatus } | undefined;
  readonly forwarding: ForwardingReport | undefined;
}

/** Observes a server for api/conditions.ts, which judges it. No method waits for the disk or for another member. */
export class HealthObserver {
  readonly #clock: Clock;
  readonly #sources: HealthSources;
  readonly #parts: OptionalParts;
  #sinceMs = new Map<string, number>();

  constructor(clock: Clock, sources: HealthSources, parts: OptionalParts) {
    this.#clock = clock;
    this.#sources = sources;
    this.#parts = parts;
  }

  /** Judges the server now. A timer calls it each second too, so that `sinceMs` does not depend on who asks. */
  conditions(): HealthCondition[] {
    const nowMs = Math.floor(this.#clock.wallMs());
    const conditions = judge(this.#observe()).map((condition) => ({
      ...condition,
      sinceMs: this.#sinceMs.get(condition.code) ?? nowMs,
    }));
    this.#sinceMs = new Map(conditions.map(({ code, sinceMs }) => [code, sinceMs]));
    return conditions;
  }

  checks(probe: Probe, conditions: readonly HealthCondition[] = this.conditions()): HealthCheck[] {
    return checksOf(probe, conditions, this.#sources.lifecycle.node?.replica.servedRole.role ?? "primary");
  }

  #observe(): Observations {
    const { config, lifecycle, security, memory, isStopping } = this.#sources;
    const { node, servingNode } = lifecycle;
    // After the event loop was blocked, a probe may run before the timer of the detector, and would miss the stall.
    if (!isStopping()) node?.stalls.tick();
    const standby = servingNode?.services.standby;
    const { role = "primary", trouble, attempt } = standby?.record ?? {};
    return {
      found: {
        Stopping: isStopping() && "This server is stopping",
        ...startConditionOf(lifecycle.startState),
        ...(servingNode && this.#foundIn(servingNode)),
        CannotForward: this.#parts.forwarding?.problem,
        MembersUnauthenticated:
          security.letsAnybodyJoin &&
          security.whyNoPeers === undefined &&
          "Authentication is enabled, but any machine can bypass it by joining as a member",
        CertificateExpiring: security.warnings,
        ClusterKeyWeak: security.keyWeaknesses,
        KeyFileUnusable: security.fileProblems,
      },
      knowsLeader: servingNode?.replica.raft.leader !== undefined,
      age: {
        ms: servingNode?.replica.freshness.ageMs ?? "unknown",
        electionMaxMs: config.timings.electionMaxMs,
      },
      uncommitted: servingNode && {
        ms: servingNode.replica.replication.uncommittedMs,
        electionMaxMs: config.timings.electionMaxMs,
      },
      stalledMs: node?.stalls.stalledMs,
      standby: {
        role,
        lagMs: standby?.lagMs ?? 0,
        ...(trouble && { trouble }),
        ...(role === "following" && attempt !== undefined && { isPromoting: true }),
      },
      sourceAlarms: this.#parts.forwarding?.alarms,
      reserved: servingNode?.services.members.reserved,
      disk: servingNode?.diskStatus,
      memory: memory.observed,
      leases: servingNode && {
        bytes: leaseBytesOf(servingNode.replica.machine.leases),
        bytesMax: leaseBytesMaxFor(memory.limitBytes),
      },
      watches: servingNode && { count: servingNode.requests.watches.count, countMax: watchesMax },
      backup: this.#parts.backups?.status,
    };
  }

  #foundIn({ replica, services: { standby, snapshots } }: Node): Messages {
    const { raft, driver, scrub, servedRole } = replica;
    // Only a server that has joined has term 0, until its first message from the cluster.
    const isJoining = raft.term === 0 && rejoinProblemOf(this.#sources.lifecycle.startState) === undefined;
    const blocked = replica.replication.blockedVoters.map((id) => replica.members.addressOf(id));
    return {
      ...(isJoining && { Joining: "This server has joined, and waits for the cluster to contact it" }),
      TakingOver:
        raft.isLeader && !driver.isReady && "This node was elected, and has not applied its log yet",
      ReplicationBlocked:
        blocked.length > 0 &&
        `Writes wait, because the entries of this member do not reach ${blocked.join(", ")}`,
      ForwardingBlocked: replica.forwarding.problem,
      OverQuota: replica.quota.ownProblem || replica.clusterSpace.retiredRefusal,
      MembersRefused: replica.boots.problem,
      VotersMissing: lateVoterProblemOf(replica),
      Corrupt: scrub.damage && inDialect(scrub.damage, this.#sources.config.dialect).message,
      ServersOutdated: outdatedServersOf(this.#sources.file(), replica),
      Fenced: servedRole.role === "fenced" && roleRefusalOf(servedRole).text,
      StandbyMisconfigured: standby.misconfiguration,
      StandbyWarning: standby.warnings,
      SnapshotIncomplete: snapshots.warnings,
    };
  }
}
