/** Sends the requests that change data, and never reports as failed a change that may have been made. */
import {
  ApiError,
  answerMsMax,
  hasStatus,
  isOutage,
  type RequestOptions,
  request,
  tokenOfTab,
  unreadable,
} from "./api.ts";
import { hexOf } from "./byte-text.ts";

const idempotencyLevel = 9;
const repeatEveryMs = 1_000;
const writeMsMax = answerMsMax + 30_000;
const conflictStatuses = [404, 409, 412];

let featureLevel = 0;

export function noteFeatureLevel(level: number): void {
  featureLevel = level;
}

export const takesIdempotencyKeys = (): boolean => featureLevel >= idempotencyLevel;

export class UnknownOutcome extends Error {
  constructor(cause: Error) {
    super(`The change may have been saved. Check that before you repeat it. ${cause.message}`, { cause });
  }
}

/**
 * If a connection closes before the answer, a browser sends the request again, and does not tell the page. Without an
 * idempotency key, a refusal may then be the effect of the first request.
 */
export class DoubtfulRefusal extends ApiError {
  constructor({ status, message, code }: ApiError) {
    super(
      status,
      `${message}. If the browser has sent the request twice, the change may have been saved by the first one.`,
      code,
    );
  }
}

/** Whether an earlier copy of the same request can have caused the refusal. The texts about users are replicated state. */
function mayBeOwnEffect(method: string, error: ApiError): boolean {
  if (!conflictStatuses.some((status) => hasStatus(error, status))) return false;
  if (error.code !== "ErrUsers") return true;
  const effect =
    method === "DELETE" ? /" does not (exist|have)/ : /" (exists already|has no such permission)/;
  return effect.test(error.message);
}

/** A proxy's own 4xx is a refusal. It may send any other answer after it has passed the request on. */
function mayBeApplied(error: unknown): error is ApiError {
  if (!(error instanceof ApiError)) return false;
  return error.code === undefined ? error.status < 400 || error.status >= 500 : error.outcome === "unknown";
}

/** A proxy that sends its own page, such as its login form, waits for the user. */
const isWorthRepeating = (error: ApiError): boolean => isOutage(error) && error.status !== 200;

/** The monotonic clock can stop while a laptop sleeps, and the cluster forgets an idempotency key meanwhile. */
function timeLimit(ms: number): () => boolean {
  const [monotonicEndMs, wallEndMs] = [performance.now() + ms, Date.now() + ms];
  return () => performance.now() < monotonicEndMs && Date.now() < wallEndMs;
}

/** The action on whose behalf a write is sent. */
export interface Caller {
  /** Aborts when the user cancels the action or leaves it. */
  readonly signal: AbortSignal;
  /** Says why the write is being repeated. */
  repeating(cause: Error): void;
  /** Says that the write has succeeded after `signal` has aborted. */
  savedLate(): void;
}

/** A first attempt is never aborted: its answer tells the outcome, and a write of several transactions would stop halfway. */
async function attempt(
  caller: Caller,
  method: string,
  path: string,
  options: RequestOptions,
): Promise<Response> {
  if (caller.signal.aborted) throw new Error("You have left before the console has sent all of the change.");
  const response = await request(method, path, options);
  if (caller.signal.aborted) caller.savedLate();
  return response;
}

/**
 * Sends a write that takes no idempotency key: one with a password, or one of several transactions. Throws an
 * UnknownOutcome, or an ApiError if nothing has changed.
 */
export function writeOnce(
  caller: Caller,
  method: string,
  path: string,
  options: RequestOptions = {},
): Promise<Response> {
  return attempt(caller, method, path, options).catch((error) => {
    if (mayBeOwnEffect(method, error)) throw new DoubtfulRefusal(error);
    throw mayBeApplied(error) ? new UnknownOutcome(error) : error;
  });
}

/** Reads the body of a write's answer. A lost body is no failure of the write. */
export function answerOf<Answer>(response: Response): Promise<Answer> {
  return response
    .json()
    .catch(unreadable)
    .catch((error) => Promise.reject(new UnknownOutcome(error)));
}

/** Like `writeOnce`, but finds out an unknown outcome by repeating the write with its idempotency key, if the cluster can. */
export async function write(
  caller: Caller,
  method: string,
  path: string,
  options: RequestOptions = {},
): Promise<Response> {
  if (!takesIdempotencyKeys()) return writeOnce(caller, method, path, options);
  // A page without TLS has no crypto.randomUUID.
  const key = hexOf(crypto.getRandomValues(new Uint8Array(16)));
  const keyed = { ...options, headers: { ...options.headers, "Idempotency-Key": key } };
  const token = tokenOfTab();
  // The sleep may begin during the first attempt.
  const isInTime = timeLimit(writeMsMax);
  let error: ApiError;
  try {
    return await attempt(caller, method, path, keyed);
  } catch (first) {
    if (!mayBeApplied(first)) throw first;
    error = first;
  }
  const { signal } = caller;
  for (let last = error; isWorthRepeating(last) && !signal.aborted;) {
    caller.repeating(error);
    await new Promise((resolve) => setTimeout(resolve, repeatEveryMs));
    // A key belongs to its user, so another user's repeat would be a second write.
    if (signal.aborted || tokenOfTab() !== token || !isInTime()) break;
    try {
      return await request(method, path, {
        ...keyed,
        signal: AbortSignal.any([signal, AbortSignal.timeout(answerMsMax)]),
      });
    } catch (next) {
      if (signal.aborted) break;
      last = next as ApiError;
      // Only an answer from the log also speaks for the earlier attempts.
      if (last.outcome === "done") throw last;
      // kvraft's refusal says that nothing was changed, which is true only of this attempt.
      if (last.outcome === undefined || last.outcome === "unknown") error = last;
    }
  }
  throw new UnknownOutcome(error);
}
