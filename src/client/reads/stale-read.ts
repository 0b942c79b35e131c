import { type Failure, isDenial, replyOf } from "../../api/call-reply.ts";
import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import { method } from "../../rpc/method.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import { encodeRequestHead, isStale, withLife } from "../../rpc/request.ts";
import { bytesOf, type KeptBytes } from "../arguments/given-bytes.ts";
import type { CallOptions } from "../call-options.ts";
import { attemptTimeoutMs, connectPatienceMs } from "../client-limits.ts";
import { KVError } from "../kv-error.ts";
import { reportFailures } from "../leader/failure-report.ts";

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

/**
 * Reads a key from each server in turn, and returns the first answer that is at most `maxAgeMs` out of date. Needs no
 * leader or majority. Throws a KVError: `Unreachable` if no server answered, or `ErrStale` if every answer was too old or
 * of unknown age.
 */
export async function readStale<T>(
  ends: readonly ClientEnd[],
  key: KeptBytes,
  decode: (payload: ByteReader, head: AnswerHead) => T,
  { maxAgeMs = Number.POSITIVE_INFINITY, signal }: StaleOptions,
  deadline: { leftMs(): number },
): Promise<Stale<T>> {
  const write = (timeoutMs: number) => (body: ByteWriter) => {
    encodeRequestHead(body, timeoutMs, isStale);
    body.u8(withLife);
    body.bytes(bytesOf(key));
  };
  let why = "no server was asked";
  const failures = new Map<ClientEnd, Failure>();
  let found: string | undefined;
  for (const end of ends) {
    const timeoutMs = Math.min(attemptTimeoutMs, deadline.leftMs());
    if (timeoutMs <= 0 || signal?.aborted) break;
    const result = await end.call(method.get, write(timeoutMs), timeoutMs, connectPatienceMs);
    const reply = replyOf(result, { read: decode });
    if (reply.kind === "failure") {
      if (isDenial(reply)) throw new KVError("refused", reply.code, reply.text);
      failures.set(end, reply);
      why = reportFailures(ends, failures) ?? reply.text;
      continue;
    }
    const ageMs = reply.ageMs === "unknown" ? undefined : reply.ageMs;
    const value = reply.status === "OK" ? reply.payload : undefined;
    if (maxAgeMs === Number.POSITIVE_INFINITY || (ageMs !== undefined && ageMs <= maxAgeMs))
      return { value, ageMs };
    found = ageMs === undefined ? "a state of unknown age" : `a state that may be ${Math.ceil(ageMs)} ms old`;
  }
  if (found === undefined) throw new KVError("not-done", "Unreachable", `Cannot get: ${why}`);
  throw new KVError("refused", "ErrStale", `Cannot get: found ${found}, wanted at most ${maxAgeMs} ms`);
}
