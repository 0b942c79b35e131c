import { ServiceError } from "../../../api/service-error.ts";
import { withTimeout } from "../../../env/tasks/waits.ts";
import { code, EtcdError, errors, ownError } from "../../../etcd-format/errors.ts";
import type { AsyncCaller } from "../../../service/attempts.ts";
import { ownSource } from "../../../service/caller.ts";
import type { MemberServices } from "../../../service/services.ts";
import { revisionOf } from "../../../standby/etcd/etcd-members.ts";
import type { EtcdSource } from "../../../standby/etcd/etcd-source.ts";
import {
  answerMsMax,
  type MemberLink,
  RemoteError,
  type RemoteMethod,
  type RemoteRequest,
  type RemoteResponse,
} from "../../../standby/etcd/member-link.ts";
import { SourceError, stateOrFailureOf } from "../../../standby/source.ts";
import { clusterLogin } from "../../../wire/users/login.ts";
import type { GrpcCall } from "../call.ts";
import type { Metadata } from "../metadata.ts";
import { foreignAlarmsOf } from "./alarms.ts";
import { authEnabledText, followsEtcd, hasHalted, isTooOld, tooOldText } from "./preconditions.ts";

const retryMs = 50;
/** The shortest time in which an operator could free space in etcd and disarm the alarm NOSPACE that a write has raised. */
const disarmMsMin = 1_000;
/** etcd's own gateway marks its calls like this. etcd then takes no user from the certificate, and logs a warning. */
const withoutCertificateUser = { "grpcgateway-accept": "application/grpc" };

const authEnabledError = ownError(code.failedPrecondition, authEnabledText);
const tooOld = ownError(code.failedPrecondition, tooOldText);

/** Whether this member passes writes to etcd now. */
export function forwards({ host }: Pick<GrpcCall, "host">): boolean {
  const standby = host.services.member?.standby;
  return standby?.settings?.forward === true && followsEtcd(standby.record);
}

/**
 * One request on its way to etcd. Its methods resolve with undefined if this cluster has become the primary, and etcd
 * has certainly not done the request. An unknown outcome is a ServiceError with the status CommitTimeout.
 */
export class ForwardedCall {
  readonly #call: GrpcCall;
  readonly #caller: AsyncCaller;
  readonly #member: MemberServices;
  readonly #source: EtcdSource;
  readonly #deadlineMs: number;
  /** What the caller is told if the time ends before the request has left. */
  #lastError: Error = errors.timedOut;

  /** Create this object only if `forwards(call)` is true. */
  constructor(call: GrpcCall, caller: AsyncCaller = call) {
    this.#call = call;
    this.#caller = caller;
    this.#member = call.host.services.requireMember();
    this.#source = this.#member.standby.source as EtcdSource;
    this.#deadlineMs = call.clock.monotonicMs() + caller.timeoutMs;
  }

  /** Sends a write to etcd, which applies it at most once. Resolves when this member has applied the write's revision. */
  async write<Method extends RemoteMethod>(
    method: Method,
    request: RemoteRequest<Method>,
  ): Promise<RemoteResponse<Method> | undefined> {
    for (let link = await this.#link(); link !== undefined; link = await this.#link()) {
      const [had, sentMs] = [this.#member.db.appliedRevision, this.#call.clock.monotonicMs()];
      try {
        const response = await link.send(method, request, this.#metadataFor(link), this.#leftMs);
        await this.#reach(revisionOf(response), had);
        return response;
      } catch (error) {
        if (!(error instanceof RemoteError)) throw error;
        if (error.code === code.dataLoss || (await this.#isSpaceAlarmOfFence(error, sentMs)))
          await this.#outlastFence(error);
        else if (error.isUnsent) this.#leave(link, error);
        else if (error.isAway) throw this.#unknown(error);
        else throw refusalOf(error);
      }
    }
    return undefined;
  }

  /** Sends etcd a request that is safe to repeat and that a fenced etcd still answers, such as a lease renewal. */
  async ask<Method extends RemoteMethod>(
    method: Method,
    request: RemoteRequest<Method>,
  ): Promise<RemoteResponse<Method> | undefined> {
    for (let link = await this.#link(); link !== undefined; link = await this.#link()) {
      try {
        // Stop waiting when this cluster's role changes, because a fenced etcd never answers for an expired lease.
        const response = await this.#untilChange(
          link.send(method, request, this.#metadataFor(link), Math.min(this.#leftMs, answerMsMax)),
        );
        if (response === undefined) continue;
        // Check for a promotion that this member has missed. After one, etcd's renewal is void: the lease would still expire
        // here.
        await this.#catchUp();
        return this.#isFollowing ? response : undefined;
      } catch (error) {
        if (!(error instanceof RemoteError)) throw error;
        if (!error.isAway) throw refusalOf(error);
        // Switch to another member of etcd only if the caller had time left. A caller's short timeout does not show that it
        // is down.
        if (this.#leftMs > 0) this.#leave(link, error);
        else this.#checkMember();
      }
    }
    return undefined;
  }

  get #isFollowing(): boolean {
    return followsEtcd(this.#member.standby.record);
  }

  get #leftMs(): number {
    return this.#deadlineMs - this.#call.clock.monotonicMs();
  }

  /** Returns a link to the source on which the request may leave now, or undefined after a promotion. */
  async #link(): Promise<MemberLink | undefined> {
    const { standby, authorizer, db } = this.#member;
    const { members } = this.#source;
    for (let tries = 0; this.#isFollowing; tries++) {
      const { other, trouble } = standby.record;
      if (this.#caller.isGone) throw errors.canceled;
      if (authorizer.isEnabled) throw authEnabledError;
      if (hasHalted(standby.record)) throw ownError(code.failedPrecondition, trouble!.text);
      if (this.#leftMs <= 0) throw this.#lastError;
      const { link } = members;
      if (link?.clusterId === other!.clusterId && db.knowsLeader) {
        if (isTooOld(link)) throw tooOld;
        return link;
      }
      if (tries > 0) await this.#untilChange(undefined, retryMs);
      // Forward nothing while this cluster has no leader: etcd would apply the write, but this member could not confirm it.
      if (!db.knowsLeader)
        this.#lastError = new ServiceError("ErrWrongLeader", "This member knows no leader");
      else
        await this.#untilChange(
          members
            .askCluster(other!.clusterId, async () => {}, 0)
            .catch((error: unknown) => this.#note(error)),
        );
    }
    return undefined;
  }

  #note(error: unknown): void {
    if (!(error instanceof SourceError)) throw error;
    if (error.trouble.kind !== "unreachable") throw ownError(code.failedPrecondition, error.message);
    this.#lastError = ownError(code.unavailable, error.message);
  }

  /**
   * Returns the gRPC metadata for a forwarded call. It stops etcd from running the call as the user in the standby's
   * certificate, should authentication be enabled there before the standby knows.
   */
  #metadataFor({ certificateName: name }: MemberLink): Record<string, string> {
    const mayBeUser = name === "root" || this.#member.users.byName.has(name ?? "");
    const { span, metadata } = this.#call;
    return { ...(mayBeUser && withoutCertificateUser), ...(span?.headers ?? traceHeadersOf(metadata)) };
  }

  #leave(link: MemberLink, { message }: RemoteError): void {
    link.retire();
    this.#lastError = ownError(code.unavailable, `Cannot reach etcd (${link.name}: ${message})`);
  }

  #unknown({ message }: RemoteError): ServiceError {
    this.#checkMember();
    return new ServiceError("CommitTimeout", `etcd may have done the write: ${message}`);
  }

  /** Moves later calls to another member if this one is away. */
  #checkMember(): void {
    this.#source.present().catch(() => {});
  }

  /**
   * Waits until this member has applied `revision`, or throws CommitTimeout. `had` is its revision before the request was
   * sent.
   */
  async #reach(revision: number, had: number): Promise<void> {
    const { db, standby } = this.#member;
    const isReached = revision >= had && (await standby.revisions.wait(revision, this.#leftMs));
    // The number alone proves nothing: a forced promotion skips the revisions that it has lost, and a restored etcd reuses
    // old ones.
    if (isReached && (this.#isFollowing || db.compactRevision <= revision)) return;
    throw new ServiceError(
      "CommitTimeout",
      `etcd has done the write at revision ${revision}, which this member lacks`,
    );
  }

  /**
   * Whether etcd's "no space" error comes from this standby's fence, which begins with the alarm NOSPACE before etcd 3.6. A
   * write that exceeds etcd's quota gets the same error although it was applied, but etcd then raises its own alarm first.
   */
  async #isSpaceAlarmOfFence({ message }: RemoteError, sentMs: number): Promise<boolean> {
    if (message !== errors.noSpace.message) return false;
    const { standby } = this.#member;
    await this.#catchUp();
    if (standby.record.attempt === undefined && standby.record.withdrawn.length === 0) return false;
    const state = await stateOrFailureOf(this.#source);
    if (state instanceof SourceError || this.#call.clock.monotonicMs() - sentMs > disarmMsMin) return false;
    return foreignAlarmsOf(state, standby.record).every(({ name }) => name !== "NOSPACE");
  }

  /**
   * Waits after etcd has refused a write because of a fence. Returns when the write should be retried: at etcd if the
   * promotion was aborted, or in this cluster if it succeeded. Throws if the fence is not this standby's.
   */
  async #outlastFence(refusal: RemoteError): Promise<void> {
    const { standby } = this.#member;
    await this.#catchUp();
    this.#lastError = ownError(
      code.unavailable,
      'etcd is fenced, and the promotion has not ended; see "kvraft status"',
    );
    const { attempt } = standby.record;
    const isWaiting = (): boolean => this.#isFollowing && standby.record.attempt === attempt;
    if (attempt !== undefined) {
      while (isWaiting() && this.#leftMs > 0) await this.#untilChange(undefined);
      return;
    }
    const state = await this.#untilChange(
      this.#source.describe().catch((error: unknown) => this.#note(error)),
    );
    if (!isWaiting()) return;
    if (state?.fences.some((fence) => !standby.record.withdrawn.includes(fence))) throw refusalOf(refusal);
    await this.#untilChange(undefined, retryMs);
  }

  /** Catches up with this cluster's leader, so that this member knows whether the cluster is still a standby. */
  async #catchUp(): Promise<void> {
    const timeoutMs = Math.max(1, this.#leftMs);
    await this.#member.db.catchUp({ source: ownSource, login: clusterLogin, timeoutMs, isGone: false });
  }

  /** Resolves with undefined if the record of the role changes first, or the time ends. */
  #untilChange<Result>(work: Promise<Result> | undefined, ms = Infinity): Promise<Result | undefined> {
    const { promise, resolve, reject } = Promise.withResolvers<Result | undefined>();
    const forget = this.#member.standby.atChange(() => resolve(undefined));
    work?.then(resolve, reject);
    return withTimeout(this.#call.clock, Math.max(0, Math.min(ms, this.#leftMs)), promise).finally(forget);
  }
}

/** Passes on the trace context of a call that has no span here, so that etcd follows the caller's sampling decision. */
function traceHeadersOf({ traceparent = "", tracestate = "" }: Metadata): Record<string, string> {
  // An invalid value could break the connection that all forwarded calls share.
  const isValid = (value: string): boolean => /^[!-~][ -~]{0,510}[!-~]$/.test(value);
  return isValid(traceparent) ? { traceparent, ...(isValid(tracestate) && { tracestate }) } : {};
}

function refusalOf(error: RemoteError): EtcdError {
  return error.isForbidden ? authEnabledError : new EtcdError(error.code!, error.message);
}
