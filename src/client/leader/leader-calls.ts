import { type AdminCall, responseCodecOf } from "../../api/call.ts";
import type { Clock } from "../../env/clock.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import { abortable, type CallOptions, timeoutOf } from "../call-options.ts";
import { attemptTimeoutMs } from "../client-limits.ts";
import { hasCode, KVError } from "../kv-error.ts";
import {
  LeaderCall,
  type LeaderCallContext,
  type LeaderRequest,
  type ResultReceiver,
} from "./leader-call.ts";
import type { LeaderSearch } from "./leader-search.ts";

export interface LeaderCallsOptions extends Pick<LeaderCallContext, "readsStale"> {
  readonly clock: Clock;
  readonly search: LeaderSearch;
  /** The default time limit of a request, in ms. */
  readonly timeoutMs: number;
}

/** How the attempts of an administrative call differ from the usual ones. */
export interface AskOptions<Response, Result>
  extends Partial<Pick<LeaderRequest<Result>, "attemptMs" | "silentMs" | "redirect">> {
  /** Turns the answer into the result. If it throws DecodeError, the attempt counts as lost. */
  parse?(response: Response): Result;
}

/** Sends reads and other safely repeatable requests to the leader, in no fixed order. Writes use `WriteQueue` instead. */
export class LeaderCalls {
  readonly #options: LeaderCallsOptions;
  /** The calls that are currently waiting to retry. */
  readonly #waiting = new Set<{ wake(): void }>();
  #isClosed = false;

  readonly #context: LeaderCallContext;

  constructor(options: LeaderCallsOptions) {
    this.#options = options;
    const { clock, search, readsStale } = options;
    this.#context = { clock, search, readsStale, waiting: this.#waiting, isClosed: () => this.#isClosed };
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Fails the calls that are waiting to retry. Calls in flight fail when their connection is closed. */
  close(): void {
    this.#isClosed = true;
    for (const call of [...this.#waiting]) call.wake();
  }

  /**
   * Retries a request until the leader answers or `limitMs` has passed. Resolves with the answer and the connection on which
   * it arrived, or rejects with a KVError. The answer "no such key" also counts as an error here. So to read a key that may
   * not exist, use `start` instead.
   */
  call<T>(
    request: LeaderRequest<T>,
    limitMs = this.#options.timeoutMs,
    signal?: AbortSignal,
  ): Promise<{ payload: T; end: ClientEnd }> {
    const { name } = request;
    return abortable(signal, name, (resolve, failed) => {
      const found = (payload: T, end: ClientEnd) => resolve({ payload, end });
      const text = `Cannot ${name}: the server answers that there is no such key`;
      const missing = () => failed(new KVError("refused", "ErrNoKey", text));
      const call = this.start(request, limitMs, { found, missing, failed });
      return () => call.abort();
    });
  }

  /** Like `call`, for an administrative call. `name` says in errors what was attempted. */
  async ask<Request, Response, Result = Response>(
    name: string,
    call: AdminCall<Request, Response>,
    request: Request,
    options: CallOptions,
    { parse = (response: unknown) => response as Result, ...attempts }: AskOptions<Response, Result> = {},
  ): Promise<Result> {
    const asked: LeaderRequest<Result> = {
      name,
      method: call.id,
      isAdministrative: true,
      attemptMs: attemptTimeoutMs,
      ...attempts,
      ...(call.isChange?.(request) && { isChange: true }),
      write: (body) => call.request.write(body, request),
      read: (payload) => parse(responseCodecOf(call, request).read(payload)),
    };
    try {
      return (await this.call(asked, timeoutOf(options, this.#options.timeoutMs), options.signal)).payload;
    } catch (error) {
      if (call.since === undefined || !hasCode(error, "NoKeyValue")) throw error;
      const text = `Cannot ${name}: a server is older than version ${call.since}; upgrade the servers`;
      throw new KVError("refused", "ErrLevel", text);
    }
  }

  /** Does the same as `call`, but passes the result to `receiver` instead of returning a promise. */
  start<T>(request: LeaderRequest<T>, limitMs: number, receiver: ResultReceiver<T>): LeaderCall<T> {
    const call = new LeaderCall(this.#context, request, limitMs, receiver);
    call.begin();
    return call;
  }
}
