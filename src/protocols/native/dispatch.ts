import { type AdminCallName, type adminCalls, adminCallsById } from "../../api/admin-calls.ts";
import { type AdminCall, responseCodecOf } from "../../api/call.ts";
import type { Codec } from "../../api/codec.ts";
import { ServiceError } from "../../api/service-error.ts";
import { type ByteReader, DecodeError } from "../../lib/codec.ts";
import type { Connection } from "../../rpc/connection.ts";
import { mayForward, type RequestHead } from "../../rpc/request.ts";
import type { RefusalFacts } from "../../service/caller.ts";
import type { Problem } from "../../service/command-limits.ts";
import type { MemberServices } from "../../service/services.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";
import type { Status } from "../../wire/result-status.ts";
import type { Login } from "../../wire/users/login.ts";
import { type ConnectionInfo, senderOf } from "./connection-info.ts";
import type { Forwarder } from "./forwarder.ts";
import type { Replies, ReplyTo } from "./replies.ts";

/** A handler answers once, now or later, through `caller`. It may also throw DecodeError or ServiceError. */
type Handler<Request, Response> = (request: Request, caller: AdminCaller<Response>) => void;

export type AdminHandlers = {
  readonly [Name in AdminCallName]: (typeof adminCalls)[Name] extends AdminCall<infer Request, infer Response>
    ? Handler<Request, Response>
    : never;
};

export interface DispatcherOptions {
  readonly services: Pick<MemberServices, "authorizer" | "status">;
  readonly forwarder: Forwarder;
  readonly replies: Replies;
  readonly handlers: AdminHandlers;
  /** Returns why the cluster cannot serve a call of this level, if it cannot. */
  readonly refusalOfLevel: (level: FeatureLevel) => Problem | undefined;
}

/** About the memory of a call that waits, besides its arguments. */
export const waitingCallBytes = 4096;

/** Takes each administrative call through the same steps: forward, authorize, decode, audit, handle. Throws DecodeError. */
export function dispatchCall(
  options: DispatcherOptions,
  replyTo: ReplyTo,
  head: RequestHead,
  reader: ByteReader,
): void {
  const { services, forwarder, replies, handlers, refusalOfLevel } = options;
  const { authorizer, status } = services;
  const call = adminCallsById.get(replyTo.method);
  if (call === undefined) throw new DecodeError(`method ${replyTo.method} is no request of clients`);
  const caller = new AdminCaller<unknown>(replies, replyTo, head, reader.remaining);
  const levelRefusal = call.level === undefined ? undefined : refusalOfLevel(call.level);
  const isElsewhere = call.route !== "local" && !status.isLeading;
  const isForwarded =
    isElsewhere && (head.options & mayForward) !== 0 && forwarder.knowsLeader && levelRefusal === undefined;
  if (!isForwarded && call.needsUsers && authorizer.isJoining)
    return caller.failed({
      status: "ErrWrongLeader",
      text: "This node has just joined, and is still catching up",
    });

  // This member's copy of the permissions may be stale. So where a later check follows, only the login is checked here.
  const isCheckedLater = isForwarded || (isElsewhere && call.route === "leader") || call.isCheckedLater;
  const type = call.permission;
  const refusal = isCheckedLater
    ? authorizer.earlyRefusalOf(caller, { type })
    : authorizer.refusalOf(caller, { type });
  if (refusal !== undefined) return caller.failed(refusal);
  if (isForwarded)
    return forwarder.relay(call.id, reader.rest(), caller, (result) => {
      if (result.ok) return replies.pass(replyTo, result.body);
      const status = result.wasSent && call.isChange !== undefined ? "CommitTimeout" : "ErrWrongLeader";
      caller.failed({ status, text: `The leader did not answer: ${result.text}` });
    });

  const request = call.request.read(reader);
  const details = isCheckedLater ? undefined : call.audit?.(request);
  if (details !== undefined) authorizer.record(caller, type, details);
  reader.end();
  if (levelRefusal !== undefined) return caller.failed(levelRefusal);
  caller.response = responseCodecOf(call, request);
  try {
    (handlers[call.name] as Handler<unknown, unknown>)(request, caller);
  } catch (error) {
    caller.thrown(error);
  }
}

/** The sender of one administrative call. It implements the caller interfaces of all services. */
class AdminCaller<Response> {
  readonly source: Connection<ConnectionInfo>;
  readonly login: Login | undefined;
  readonly remainingMs: number;
  readonly options: number;
  response!: Codec<Response>;
  readonly #replies: Replies;
  readonly #replyTo: ReplyTo;
  readonly #requestBytes: number;

  constructor(replies: Replies, replyTo: ReplyTo, head: RequestHead, requestBytes: number) {
    this.source = replyTo.connection;
    this.login = senderOf(replyTo.connection, head);
    this.remainingMs = head.remainingMs;
    this.options = head.options;
    this.#replies = replies;
    this.#replyTo = replyTo;
    this.#requestBytes = requestBytes;
  }

  get timeoutMs(): number {
    return this.remainingMs;
  }

  get isGone(): boolean {
    return !this.source.isOpen;
  }

  get peer(): ConnectionInfo["peer"] {
    return this.source.context!.peer;
  }

  get level(): FeatureLevel {
    return this.source.context!.level;
  }

  answered(response: Response): void {
    this.#replies.answer(this.#replyTo, "OK", (body) => this.response.write(body, response));
  }

  /** Answers when `work` resolves, and until then counts the call in the memory of its connection. */
  answerLater(work: Promise<Response>): void {
    const memory = this.source.memory.reserve(waitingCallBytes + this.#requestBytes);
    void work
      .finally(() => memory.release())
      .then(
        (response) =>
          this.source.isBacklogged() ? this.#replies.refuseAsBusy(this.#replyTo) : this.answered(response),
        (error: unknown) => this.thrown(error),
      );
  }

  refused(status: Status, text: string, facts?: RefusalFacts): void {
    if (status === "ErrWrongLeader" && facts === undefined)
      this.#replies.refuseAsFollower(this.#replyTo, text);
    else this.#replies.refuse(this.#replyTo, status, text, facts);
  }

  unknown(text: string): void {
    this.#replies.unknown(this.#replyTo, text);
  }

  /** Like `refused`, but adds nothing about the leader to the text. */
  failed({ status, text }: { readonly status: Status; readonly text: string }): void {
    this.#replies.refuse(this.#replyTo, status, text);
  }

  thrown(error: unknown): void {
    if (!(error instanceof ServiceError)) throw error;
    this.failed({ status: error.status, text: error.message });
  }
}
