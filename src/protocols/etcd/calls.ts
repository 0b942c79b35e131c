import { Scope, Task } from "../../env/tasks/scope.ts";
import { code, type EtcdError, errors, ownError } from "../../etcd-format/errors.ts";
import { RateLimitedLog } from "../../rpc/rate-limited-log.ts";
import { Traffic } from "../../rpc/traffic.ts";
import { CallCounts } from "../../service/call-counts.ts";
import { ownSource } from "../../service/caller.ts";
import type { CallSpan, EtcdHost } from "../../service/port-host.ts";
import { minClusterLevel } from "../../wire/feature-level.ts";
import { clusterLogin, type Login } from "../../wire/users/login.ts";
import { IterationBudget } from "../http1/iteration-budget.ts";
import { type GrpcMethod, isLongLived, useOf } from "./call.ts";
import { InputBudget } from "./input-budget.ts";
import { CallLogins, type ClientIdentity } from "./logins.ts";
import { methodsByPath } from "./methods.ts";
import { OutputBudget } from "./output-budget.ts";
import { Readiness } from "./readiness.ts";
import { type CallOwner, RunningCall, type Transport } from "./running-call.ts";

/** Open streams that ask for a leader end when the member has had none for this many election timeouts. */
const leaderlessTimeouts = 2;
const levelMsMax = 5_000;

/**
 * Begins the calls of all connections. Ends those that need a leader when there is none, and all when their node is gone.
 */
export class Calls implements CallOwner {
  readonly host: EtcdHost;
  readonly budget: OutputBudget;
  readonly inputBudget: InputBudget;
  readonly readiness: Readiness;
  readonly turns: IterationBudget;
  readonly mainPortClients = new WeakSet<ClientIdentity>();
  ids = { clusterId: 0n, memberId: 0n };
  traffic = new Traffic();
  /** The id of the node to which `ids` and `traffic` belong. It changes when the server rejoins. */
  #nodeId = "";
  readonly #logins: CallLogins;
  readonly #mainPortLogins: CallLogins;
  readonly #bugs: RateLimitedLog;
  readonly #open = new Set<RunningCall>();
  readonly #counts = new Map<GrpcMethod, CallCounts>();
  readonly #scope: Scope;
  readonly #leaderCheck: Task;

  constructor(host: EtcdHost) {
    this.host = host;
    this.#scope = new Scope(host.env.clock);
    this.#leaderCheck = new Task(this.#scope, () => this.#checkLeader());
    this.turns = new IterationBudget(host.env.clock);
    this.#logins = new CallLogins(host, "all tokens");
    this.#mainPortLogins = new CallLogins(host, "own tokens");
    this.inputBudget = new InputBudget(host.limits);
    this.budget = new OutputBudget(this.#scope, host.limits);
    this.readiness = new Readiness(this.#scope, host);
    this.#bugs = new RateLimitedLog(host.env.clock, (line) => host.log("error", line));
    for (const method of methodsByPath.values()) {
      const type = "answer" in method ? "unary" : "stream" in method ? "server_stream" : "bidi_stream";
      this.#counts.set(method, new CallCounts(method.name, type));
    }
    host.monitor.etcdCalls = [...this.#counts.values()];
    host.services.atChange(() => {
      for (const call of this.#open) call.fail(errors.stopped);
    });
  }

  get count(): number {
    return this.#open.size;
  }

  /**
   * Whether a client must log in before it learns anything, or occupies a place for calls. That holds on the main port. The
   * separate port tells what etcd tells, such as the revision.
   */
  isGuarded(client: ClientIdentity): boolean {
    return this.host.services.isAuthEnabled && this.mainPortClients.has(client);
  }

  /** Whether the call is refused whatever its requests say, so that they need not be read. */
  lacksLogin(method: GrpcMethod, client: ClientIdentity, token: string | undefined): boolean {
    return (
      this.isGuarded(client) &&
      !method.isPublic &&
      token === undefined &&
      client.certificate?.loginName === undefined
    );
  }

  /** Returns undefined if the call is refused. The transport has the error then. */
  begin(method: GrpcMethod, transport: Transport): RunningCall | undefined {
    const { member } = this.host.services;
    const {
      client,
      metadata: { needsLeader, token },
    } = transport;
    this.#counts.get(method)!.started++;
    if (member === undefined || (this.#scope.isClosed && isLongLived(method)))
      return this.#refuse(method, transport, errors.stopped);
    if (this.lacksLogin(method, client, token)) return this.#refuse(method, transport, errors.userEmpty);
    const isGuarded = this.isGuarded(client);
    if (needsLeader && this.isLeaderless(1)) return this.#refuse(method, transport, errors.noLeader);
    const problem = transport.use(isGuarded ? "request" : useOf(method));
    if (problem !== undefined) return this.#refuse(method, transport, ownError(code.unavailable, problem));
    if (this.#nodeId !== member.nodeId) {
      this.#nodeId = member.nodeId;
      this.traffic = member.etcdTraffic;
      this.ids = { clusterId: BigInt(`0x${member.clusterId}`), memberId: BigInt(`0x${member.nodeId}`) };
    }
    const call = new RunningCall(this, member.db, method, transport, this.#spanOf(transport));
    call.isStranger = isGuarded;
    this.#open.add(call);
    if (needsLeader && isLongLived(method)) this.#leaderCheck.start(this.host.timings.electionMaxMs);
    return call;
  }

  loginOf(
    method: GrpcMethod,
    {
      db,
      client,
      transport: {
        metadata: { token },
      },
    }: RunningCall,
  ): Login | undefined | Promise<Login | undefined> {
    if (method.isPublic === true && (token === undefined || method.checksToken !== true)) return undefined;
    const logins = this.mainPortClients.has(client) ? this.#mainPortLogins : this.#logins;
    if (db.featureLevel >= minClusterLevel) return logins.loginOf(token, client);
    // A member that has just started has not applied its log yet, and may know no users.
    return db
      .catchUp({ source: ownSource, login: clusterLogin, timeoutMs: levelMsMax, isGone: false })
      .then(() => logins.loginOf(token, client));
  }

  bug(error: unknown): EtcdError {
    this.#bugs.tell(`Cannot answer a call of etcd's API: ${error instanceof Error ? error.stack : error}`);
    return ownError(code.internal, "this is a bug; the log of the server has the details");
  }

  ended(call: RunningCall, status: number): void {
    this.#open.delete(call);
    if (call.span !== undefined) {
      call.span.login = call.login;
      call.span.endGrpc(call.method.name, status);
    }
    this.#count(call.method, status, this.host.env.clock.monotonicMs() - call.arrivedMs);
  }

  /** Ends the long-lived calls so that their clients resume them elsewhere. The others go on. */
  stop(): void {
    this.#scope.close();
    this.endLongLived();
  }

  endLongLived(): void {
    for (const call of this.#open) if (isLongLived(call.method)) call.fail(errors.stopped);
  }

  #count(method: GrpcMethod, status: number, ms: number): void {
    this.host.monitor.portAnswered("etcd", status);
    const { handled, durations } = this.#counts.get(method)!;
    handled[status]!++;
    // Do not time calls that may wait, such as for a lock: they would fire etcd's alert on slow calls.
    if (method.mayWait !== true) durations.add(ms);
  }

  #refuse(method: GrpcMethod, transport: Transport, error: EtcdError): undefined {
    this.#count(method, error.code, 0);
    this.#spanOf(transport)?.endGrpc(method.name, error.code);
    transport.end(error);
  }

  #spanOf({ metadata }: Transport): CallSpan | undefined {
    return this.host.monitor.tracer?.begin(metadata.traceparent, metadata.tracestate);
  }

  /**
   * Whether this member has had no contact with a leader for `timeouts` election timeouts. kvraft forgets a crashed leader
   * at once, but etcd only after a timeout. Counting from the last contact lets a watch resume during an election.
   */
  isLeaderless(timeouts: number): boolean {
    const { services, timings } = this.host;
    return (
      services.member?.db.knowsLeader !== true &&
      (services.ageMs ?? Infinity) >= timeouts * timings.electionMaxMs
    );
  }

  #checkLeader(): number | undefined {
    if (this.isLeaderless(leaderlessTimeouts))
      for (const call of this.#open)
        if (call.transport.metadata.needsLeader && isLongLived(call.method)) call.fail(errors.noLeader);
    return this.#open.size === 0 ? undefined : this.host.timings.electionMaxMs;
  }
}
