import type { AskedMember } from "../api/calls/users.ts";
import { ServiceError } from "../api/service-error.ts";
import type { Socket, SocketHandler } from "../env/net/net.ts";
import type { Scope } from "../env/tasks/scope.ts";
import type { ReadonlyUserTable } from "../kv/users/user-table.ts";
import type { ChangeSource } from "../replica/history/change-source.ts";
import type { Scrub } from "../replica/scrub.ts";
import type { Quota } from "../replica/space/quota.ts";
import type { Ledger } from "../rpc/memory/ledger.ts";
import type { PortShare } from "../rpc/port-share.ts";
import type { Traffic } from "../rpc/traffic.ts";
import type { Standby } from "../standby/standby.ts";
import type { ChangeOrigin } from "../wire/history/origin.ts";
import { clusterLogin, type Login } from "../wire/users/login.ts";
import type { AuditLog } from "./access/audit-log.ts";
import type { Authorizer } from "./access/authorizer.ts";
import type { Logins } from "./access/logins.ts";
import type { PasswordUses } from "./access/password-uses.ts";
import type { ActivityCounter } from "./activity/activity-counter.ts";
import type { ClusterActivity } from "./activity/cluster-activity.ts";
import type { UsagePages } from "./activity/usage-pages.ts";
import { ownSource } from "./caller.ts";
import type { ClosedAttempts } from "./closed-attempts.ts";
import type { KeyValues } from "./key-values.ts";
import type { MemberService } from "./members/member-service.ts";
import type { Membership } from "./members/membership.ts";
import type { PeerAnswer, ReplicaStatus } from "./replica-status.ts";
import type { RequestMeter } from "./request-meter.ts";
import type { Snapshots } from "./snapshots.ts";
import type { Upgrades } from "./upgrades.ts";

/** A login waits at most this many ms for the cluster's first signing key. */
const keyWaitMsMax = 2_000;
const keyRetryMs = 50;

/** The typed calls of one member, which all ports share. */
export interface MemberServices {
  readonly clusterId: string;
  readonly nodeId: string;
  readonly db: KeyValues;
  readonly closedAttempts: ClosedAttempts;
  readonly status: ReplicaStatus;
  readonly members: MemberService;
  /** A promise-based interface to `members` that also works on followers. */
  readonly membership: Membership;
  readonly snapshots: Snapshots;
  /** The replica's changes, for the continuous backup. Reading them checks no permissions. */
  readonly changes: ChangeSource;
  readonly standby: Standby;
  readonly quota: Pick<Quota, "usedBytes" | "bytesMax" | "isExceeded" | "reclaim">;
  readonly scrub: Pick<Scrub, "begin">;
  readonly users: ReadonlyUserTable;
  readonly authorizer: Authorizer;
  readonly logins: Logins;
  readonly passwordUses: PasswordUses;
  readonly askForOlderPassword: (user: string) => Promise<AskedMember[]>;
  readonly audit: AuditLog | undefined;
  readonly meter: RequestMeter;
  /** The messages of the etcd port, without their framing. */
  readonly etcdTraffic: Traffic;
  readonly activity: ClusterActivity;
  readonly usage: UsagePages;
  readonly upgrades: Upgrades;
}

/** The part of the server that takes connections. */
export interface Router {
  /** Undefined while the server belongs to no cluster, or is being repaired. */
  readonly member: MemberServices | undefined;
  readonly ledger: Ledger;
  shareOf(port: string): PortShare;
  acceptRemote(socket: Socket, problem: string | undefined): SocketHandler;
  acceptLocal(socket: Socket, login: Login | undefined, readsStale: boolean): SocketHandler;
}

/** The services of a server. A port outlives the server's member, so these also have an answer while there is none. */
export class Services {
  /** Whether the server has `secure: true`. */
  readonly isSecure: boolean;
  readonly #router: Router;
  readonly #scope: Scope;
  readonly #atChange: (() => void)[] = [];

  constructor(router: Router, scope: Scope, isSecure: boolean) {
    this.isSecure = isSecure;
    this.#router = router;
    this.#scope = scope;
  }

  get ledger(): Ledger {
    return this.#router.ledger;
  }

  shareOf(port: string): PortShare {
    return this.#router.shareOf(port);
  }

  /** How many connections a side port may have now. */
  connectionsMaxOf(port: string): number {
    return this.shareOf(port).max();
  }

  /** Undefined while the server belongs to no cluster. */
  get member(): MemberServices | undefined {
    return this.#router.member;
  }

  /** Calls `run` whenever the server's node is replaced or stops serving clients, as during a rejoin. */
  atChange(run: () => void): void {
    this.#atChange.push(run);
  }

  changed(): void {
    for (const run of this.#atChange) run();
  }

  /** The member's services, for a call in progress. Throws a ServiceError if the member has stopped since the call began. */
  requireMember(): MemberServices {
    const { member } = this;
    if (member === undefined) throw new ServiceError("ErrWrongLeader", "This server is being repaired");
    return member;
  }

  /** Resolves with whether this node has, within the time, every write that was acknowledged before the call. */
  async catchUp(timeoutMs: number): Promise<boolean> {
    const done = this.member?.db.catchUp({
      source: ownSource,
      login: clusterLogin,
      timeoutMs,
      isGone: false,
    });
    return (await done?.catch(() => undefined)) !== undefined;
  }

  /** Whether the login has not expired, and its user still has the same password. */
  isValid(login: Login): boolean {
    return this.member?.authorizer.rightsOf(login).is("user") === true;
  }

  /** Whether clients must log in: always on a secure server, and otherwise if this node's copy of the state says so. */
  get isAuthEnabled(): boolean {
    return this.isSecure || this.member?.authorizer.isEnabled === true;
  }

  /** The revision of this node's copy of the state. The cluster has reached at least this one. */
  get revision(): number {
    return this.member?.status.revision ?? 0;
  }

  /** By how many ms this node's copy of the state may be out of date. Undefined if that is unknown. */
  get ageMs(): number | undefined {
    const ageMs = this.member?.status.ageMs;
    return ageMs === "unknown" ? undefined : ageMs;
  }

  originOf(revision: number): ChangeOrigin {
    return this.member?.status.originOf(revision) ?? {};
  }

  /**
   * Checks the credential of a client of HTTP or etcd's API, with the same throttling and audit logging as for the native
   * protocol. It waits for the first signing key, because these clients do not retry a login.
   */
  readonly logIn: Logins["login"] = (credential, origin, done) => {
    const untilMs = this.#scope.clock.monotonicMs() + keyWaitMsMax;
    const attempt = (): void => {
      const logins = this.member?.logins;
      if (logins === undefined)
        return done({ status: "ErrWrongLeader", text: "This server belongs to no cluster yet" });
      logins.login(credential, origin, (verdict) => {
        if ("lacksSigningKey" in verdict && this.#scope.clock.monotonicMs() < untilMs)
          this.#scope.after(keyRetryMs, attempt);
        else done(verdict);
      });
    };
    attempt();
  };

  /** Records in the audit log that an HTTP request was refused before it reached the service. */
  auditRefusal(from: string, reason: string): void {
    this.member?.audit?.refused({ request: "http", user: undefined, from, reason });
  }

  /** Accepts an in-process socket as a client connection that is already authenticated as `login`. */
  accept(socket: Socket, login: Login | undefined, readsStale = false): SocketHandler {
    return this.#router.acceptLocal(socket, login, readsStale);
  }

  /** Takes a client of kvraft's own protocol that has come to another port. With `problem`, refuses it. */
  acceptRemote(socket: Socket, problem: string | undefined): SocketHandler {
    return this.#router.acceptRemote(socket, problem);
  }

  /** Counts a request of a side port in the metrics, and logs it if it was slow. */
  readonly requestEnded: RequestMeter["ended"] = (...request) => this.member?.meter.ended(...request);

  get counter(): ActivityCounter | undefined {
    return this.member?.meter.activity;
  }

  async askPeersForStatus(isFresh = false): Promise<PeerAnswer[]> {
    return this.member?.status.askPeers(isFresh) ?? [];
  }
}
