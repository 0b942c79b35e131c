import { type Failure, isDenial, replyOf } from "../../api/call-reply.ts";
import type { Scope } from "../../env/tasks/scope.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import { type Method, method } from "../../rpc/method.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import { encodeRequestHead, isStale, withLife } from "../../rpc/request.ts";
import { bytesOf, type KeptBytes } from "../arguments/given-bytes.ts";
import { abortable, type CallOptions, timeoutOf } from "../call-options.ts";
import { attemptTimeoutMs, connectPatienceMs } from "../client-limits.ts";
import { KVError, refusalError } from "../kv-error.ts";
import { reportFailures } from "../leader/failure-report.ts";
import type { LeaderSearch } from "../leader/leader-search.ts";

export interface StaleOptions extends CallOptions {
  /** Accepts only a server whose data is at most this many ms out of date. Default: any age, even an unknown one. */
  readonly maxAgeMs?: number;
}

/** The result of `getStale`: a value from one server's local data, which may lack the newest writes. */
export interface Stale<T> {
  /** The key's value, or undefined if the answering server does not have the key. */
  readonly value: T | undefined;
  /**
   * The server's data was at most this many ms out of date. Undefined when the server has had no contact with a leader
   * since it started.
   */
  readonly ageMs: number | undefined;
}

interface StaleRequest<T> {
  readonly name: string;
  readonly method: Method;
  write(body: ByteWriter): void;
  read(payload: ByteReader, head: AnswerHead): T;
}

interface StaleReadsHost {
  readonly scope: Scope;
  readonly search: LeaderSearch;
  readonly timeoutMs: number;
  checkOpen(what: string): void;
}

/** The pause before the servers are asked again for a page, in ms. */
const roundPauseMs = 100;
/** A slow transfer leaves this many ms, and at most a tenth of the time, to the next server. */
const nextServerMs = 500;

/** Reads from the state of one server, which needs no leader and no majority. */
export class StaleReads {
  readonly #core: StaleReadsHost;
  /** The server that sent the last page of a scan. It is asked first for the next page: others may lack that revision. */
  #pager: ClientEnd | undefined;

  constructor(core: StaleReadsHost) {
    this.#core = core;
  }

  /** Asks each server once. Rejects with `Unreachable` if none answers. */
  key<T>(key: KeptBytes, read: StaleRequest<T>["read"], options: StaleOptions): Promise<Stale<T>> {
    const write = (body: ByteWriter): void => {
      body.u8(withLife);
      body.bytes(bytesOf(key));
    };
    return this.#read({ name: "get", method: method.get, write, read }, options);
  }

  /** Asks the servers again while one may still answer. Rejects with a server's refusal if that is final. */
  page<T>(
    name: string,
    page: Bytes,
    read: StaleRequest<T>["read"],
    options: StaleOptions,
  ): Promise<Stale<T>> {
    return this.#read({ name, method: method.range, write: (body) => body.raw(page), read }, options);
  }

  #read<T>(request: StaleRequest<T>, options: StaleOptions): Promise<Stale<T>> {
    const { name } = request;
    const deadlineMs = this.#core.scope.clock.monotonicMs() + timeoutOf(options, this.#core.timeoutMs);
    return abortable(options.signal, name, (resolve, reject) => {
      this.#askInTurn(request, options, deadlineMs).then(resolve, reject);
      return () => reject(new KVError("not-done", "Aborted", `Cannot ${name}: the call was aborted`));
    });
  }

  /** Returns the first answer that is new enough. Throws `ErrStale` if every answer was too old, or of unknown age. */
  async #askInTurn<T>(
    request: StaleRequest<T>,
    options: StaleOptions,
    deadlineMs: number,
  ): Promise<Stale<T>> {
    const { maxAgeMs = Number.POSITIVE_INFINITY, signal } = options;
    const { scope, search } = this.#core;
    const [cannot, isPage] = [`Cannot ${request.name}`, request.method === method.range];
    const leftMs = (): number => (signal?.aborted ? 0 : deadlineMs - scope.clock.monotonicMs());
    const failures = new Map<ClientEnd, Failure>();
    let found: string | undefined;
    this.#core.checkOpen(request.name);
    const ends = [...new Set(isPage && this.#pager ? [this.#pager, ...search.ends] : search.ends)];
    for (const end of ends) {
      const timeoutMs = Math.min(attemptTimeoutMs, leftMs());
      if (timeoutMs <= 0) break;
      const write = (body: ByteWriter): void => {
        encodeRequestHead(body, timeoutMs, isStale);
        request.write(body);
      };
      const transferEndMs = deadlineMs - (end === ends.at(-1) ? 0 : Math.min(nextServerMs, leftMs() / 10));
      const result = await end.call(request.method, write, timeoutMs, connectPatienceMs, transferEndMs);
      const reply = replyOf(result, request);
      if (reply.kind === "failure") {
        if (isDenial(reply)) throw refusalError(reply);
        failures.set(end, reply);
        continue;
      }
      const ageMs = reply.ageMs === "unknown" ? undefined : reply.ageMs;
      if (maxAgeMs === Number.POSITIVE_INFINITY || (ageMs !== undefined && ageMs <= maxAgeMs)) {
        if (isPage) this.#pager = end;
        return { value: reply.status === "OK" ? reply.payload : undefined, ageMs };
      }
      found =
        ageMs === undefined ? "a state of unknown age" : `a state that may be ${Math.ceil(ageMs)} ms old`;
    }
    this.#core.checkOpen(request.name);
    if (found !== undefined)
      throw new KVError("refused", "ErrStale", `${cannot}: found ${found}, wanted at most ${maxAgeMs} ms`);
    const all = [...failures.values()];
    const refusal = isPage ? all.find(({ retryable }) => !retryable) : undefined;
    if (refusal !== undefined)
      throw new KVError("refused", refusal.code, refusal.text, refusal.oldestRevision);
    // A server that runs may be busy, or may have yet to reach the revision.
    if (isPage && leftMs() > 2 * roundPauseMs && all.some(({ code }) => code !== "Unreachable")) {
      await scope.sleep(roundPauseMs);
      return this.#askInTurn(request, options, deadlineMs);
    }
    const why = reportFailures(search.ends, failures) ?? all.at(-1)?.text ?? "no server was asked";
    throw new KVError("not-done", "Unreachable", `${cannot}: ${why}`);
  }
}
