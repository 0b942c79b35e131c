/** Calls the JSON API. The token travels in a header and never in a cookie, so another site cannot make the browser send it. */
import { hexOf, unescaped } from "./byte-text.ts";
import { tabItems } from "./parts/storage.ts";

export class ApiError extends Error {
  /** The HTTP status; 0 when no answer came. */
  readonly status: number;
  /** The error code of kvraft's JSON API. The answer of a proxy has none. */
  readonly code: string | undefined;

  constructor(status: number, message: string, code?: string) {
    super(message);
    this.status = status;
    this.code = code;
  }
}

export const hasStatus = (error: unknown, status: number) =>
  error instanceof ApiError && error.status === status;

export const isDenial = (error: unknown) => error instanceof ApiError && error.code === "ErrPermission";

export type Query = Record<string, string | number | undefined>;

interface Options extends Pick<RequestInit, "body" | "signal"> {
  readonly query?: Query;
  readonly headers?: Record<string, string>;
}

/** Longer than the server's own timeout, so that the server's explanation arrives first. */
const answerMsMax = 15_000;
/** The media types of the API. The login page of a proxy also has the status 200, and must not count as a success. */
const ownTypes = /^(application\/(json|octet-stream|vnd\.sqlite3)|text\/event-stream)/;
const notFromKvraft = "The answer is not from kvraft. A proxy may be in the way.";
const tokenItem = "kvraft-token";

export const hasToken = () => tabItems.getItem(tokenItem) !== null;

/** Keeps the token until the tab closes, or forgets it. Fires the event `login` on the window. */
export function setToken(token: string | undefined): void {
  if (token === undefined) tabItems.removeItem(tokenItem);
  else tabItems.setItem(tokenItem, token);
  dispatchEvent(new Event("login"));
}

/** Makes the console ask for the user's permissions at once, because they may have changed. */
export function noteDenial(): void {
  dispatchEvent(new Event("denial"));
}

export function queryText(query: Query): string {
  const pairs = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : [[name, `${value}`]],
  );
  return pairs.length === 0 ? "" : `?${new URLSearchParams(pairs)}`;
}

/** Keys always travel as hexadecimal digits, because a browser would rewrite a path such as `a/../b`. */
export const hexKey = (key: string) => hexOf(unescaped(key));

/** Sends a request to a path below /v1. Throws an ApiError unless the server answers with success. */
export async function request(method: string, path: string, options: Options = {}): Promise<Response> {
  const token = tabItems.getItem(tokenItem);
  const response = await fetch(`v1/${path}${queryText(options.query ?? {})}`, {
    method,
    signal: AbortSignal.timeout(answerMsMax),
    cache: "no-store",
    ...options,
    headers: {
      "Kvraft-Console": "1",
      ...(token && { Authorization: `Bearer ${token}` }),
      ...options.headers,
    },
  }).catch(() => {
    const outcome = method === "GET" ? "" : " The change may have been made or not.";
    throw new ApiError(0, `The server does not answer.${outcome}`);
  });
  if (response.ok && ownTypes.test(response.headers.get("Content-Type") ?? "")) return response;
  if (response.ok) throw new ApiError(0, notFromKvraft);
  if (response.status === 401 && token !== null && token === tabItems.getItem(tokenItem)) setToken(undefined);
  const answer = await response.json().catch(() => undefined);
  if (answer?.error?.code === "ErrPermission") noteDenial();
  throw new ApiError(
    response.status,
    answer?.error?.message ?? `The server answered with status ${response.status}.`,
    answer?.error?.code,
  );
}

/** Replaces the browser's own words for a body that cannot be read. */
export function unreadable(error: unknown): never {
  throw new ApiError(0, error instanceof SyntaxError ? notFromKvraft : "The server's answer is incomplete.");
}

export async function read<Answer>(path: string, query: Query = {}): Promise<Answer> {
  return (await request("GET", path, { query })).json().catch(unreadable);
}

export function sendJson(method: string, path: string, body: object): Promise<Response> {
  return request(method, path, {
    body: JSON.stringify(body),
    headers: { "Content-Type": "application/json" },
  });
}
