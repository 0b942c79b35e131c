import type { Timer } from "../env/clock.ts";
import { wideLevel } from "../kv/feature-level.ts";
import { clusterLogin, type Login } from "../kv/users/login.ts";
import { RateLimitedLog } from "../rpc/rate-limited-log.ts";
import { ownSource } from "../service/caller.ts";
import type { KeyValues } from "../service/key-values.ts";
import type { Method } from "./call.ts";
import { code, type EtcdError, errors, ownError } from "./errors.ts";
import type { EtcdHost } from "./etcd-host.ts";
import { CallLogins } from "./logins.ts";
import { type CallOwner, type Carrier, RunningCall } from "./running-call.ts";

/** Calls that need a leader end when the member has known none for this many election timeouts. */
const leaderlessTimeouts = 3;
const levelMsMax = 5_000;

/**
 * Begins the calls of all connections. Ends those that need a leader when there is none, and all when their node is gone.
 */
export class Calls implements CallOwner {
  readonly host: EtcdHost;
  ids = { clusterId: 0n, memberId: 0n };
  /** The node of `ids`. A rejoin gives the server another one. */
  #nodeId = "";
  readonly #logins: CallLogins;
  readonly #bugs: RateLimitedLog;
  readonly #open = new Set<RunningCall>();
  readonly #needLeader = new Set<RunningCall>();
  #leaderless = 0;
  #timer: Timer | undefined;

  constructor(host: EtcdHost) {
    this.host = host;
    this.#logins = new CallLogins(host.gateway);
    this.#bugs = new RateLimitedLog(host.env.clock, (line) => host.log("error", line));
    host.gateway.atChange(() => {
      for (const call of this.#open) call.fail(errors.stopped);
    });
  }

  /** Returns undefined if the call is refused. The carrier has the error then. */
  begin(method: Method, carrier: Carrier): RunningCall | undefined {
    const { member } = this.host.gateway;
    if (member === undefined || (carrier.needsLeader && !member.db.knowsLeader))
      return this.#refuse(carrier, errors.noLeader);
    if (this.#nodeId !== member.nodeId) {
      this.#nodeId = member.nodeId;
      this.ids = { clusterId: BigInt(`0x${member.clusterId}`), memberId: BigInt(`0x${member.nodeId}`) };
    }
    const call = new RunningCall(this, member.db, method, carrier);
    this.#open.add(call);
    if (!carrier.needsLeader || ("answer" in method && method.kind !== undefined)) return call;
    this.#needLeader.add(call);
    this.#timer ??= this.#checkLater();
    return call;
  }

  loginOf(
    method: Method,
    { db, carrier: { token, client } }: RunningCall,
  ): Login | undefined | Promise<Login | undefined> {
    if (method.isPublic === true) return undefined;
    if (db.featureLevel >= wideLevel) return this.#logins.loginOf(token, client);
    return this.#awaitLevel(db).then(() => this.#logins.loginOf(token, client));
  }

  bug(error: unknown): EtcdError {
    this.#bugs.tell(`Cannot answer a call of etcd's API: ${error instanceof Error ? error.stack : error}`);
    return ownError(code.internal, "this is a bug; the log of the server has the details");
  }

  ended(call: RunningCall, status: number): void {
    this.#open.delete(call);
    if (call.carrier.needsLeader) this.#needLeader.delete(call);
    this.host.monitor.portAnswered("etcd", status);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** A member that has just started has not applied the cluster's feature level yet. */
  async #awaitLevel(db: KeyValues): Promise<void> {
    await db.catchUp({ source: ownSource, login: clusterLogin, timeoutMs: levelMsMax, isGone: false });
    if (db.featureLevel >= wideLevel) return;
    const text = `etcd's API needs feature level ${wideLevel}, and the cluster has ${db.featureLevel}`;
    throw ownError(code.unavailable, `${text}; upgrade all members, and check the setting levelMax`);
  }

  #refuse(carrier: Carrier, error: EtcdError): undefined {
    this.host.monitor.portAnswered("etcd", error.code);
    carrier.end(error);
  }

  #checkLater(): Timer {
    const { env, timings, gateway } = this.host;
    return env.clock.after(timings.electionMaxMs, () => {
      this.#leaderless = gateway.member?.db.knowsLeader === true ? 0 : this.#leaderless + 1;
      if (this.#leaderless >= leaderlessTimeouts)
        for (const call of this.#needLeader) call.fail(errors.noLeader);
      this.#timer = this.#needLeader.size === 0 ? undefined : this.#checkLater();
    });
  }
}
