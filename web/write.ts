/** Sends the requests that change data, and never reports as failed a change that may have been made. */
import { ApiError, hasStatus, isOutage, type RequestOptions, request, tokenOfTab } from "./api.ts";
import { hexOf } from "./byte-text.ts";

const idempotencyLevel = 9;
const repeatEveryMs = 1_000;
const repeatingMsMax = 30_000;
/** With these statuses, kvraft also answers for the earlier attempts. Other refusals concern only the last one. */
const finalStatuses = [400, 404, 409, 412, 413];

let featureLevel = 0;

export function noteFeatureLevel(level: number): void {
  featureLevel = level;
}

class UnknownOutcome extends Error {
  constructor(cause: Error) {
    super(`The change may have been saved. Check that before you repeat it. ${cause.message}`, { cause });
  }
}

/** A proxy's own 4xx is a refusal. It may send any other answer after it has passed the request on. */
function mayBeApplied(error: unknown): error is ApiError {
  if (!(error instanceof ApiError)) return false;
  return error.code === undefined ? error.status < 400 || error.status >= 500 : error.outcome === "unknown";
}

/** A proxy that sends its own page, such as its login form, waits for the user. */
const isWorthRepeating = (error: ApiError): boolean => isOutage(error) && error.status !== 200;

/**
 * Sends a write that takes no idempotency key: one with a password, or one of several transactions. Throws an
 * UnknownOutcome, or an ApiError if nothing has changed.
 */
export function writeOnce(method: string, path: string, options: RequestOptions = {}): Promise<Response> {
  return request(method, path, options).catch((error) => {
    throw mayBeApplied(error) ? new UnknownOutcome(error) : error;
  });
}

/** Like `writeOnce`, but finds out an unknown outcome by repeating the write with its idempotency key, if the cluster can. */
export async function write(method: string, path: string, options: RequestOptions = {}): Promise<Response> {
  if (featureLevel < idempotencyLevel) return writeOnce(method, path, options);
  // A page without TLS has no crypto.randomUUID.
  const key = hexOf(crypto.getRandomValues(new Uint8Array(16)));
  const send = () =>
    request(method, path, { ...options, headers: { ...options.headers, "Idempotency-Key": key } });
  const token = tokenOfTab();
  let error: ApiError;
  try {
    return await send();
  } catch (first) {
    if (!mayBeApplied(first)) throw first;
    error = first;
  }
  for (
    const endMs = performance.now() + repeatingMsMax;
    isWorthRepeating(error) && performance.now() < endMs;
  ) {
    await new Promise((resolve) => setTimeout(resolve, repeatEveryMs));
    // A key belongs to its user, so another user's repeat would be a second write.
    if (tokenOfTab() !== token) break;
    try {
      return await send();
    } catch (next) {
      if (finalStatuses.some((status) => hasStatus(next, status))) throw next;
      error = next as ApiError;
    }
  }
  throw new UnknownOutcome(error);
}
