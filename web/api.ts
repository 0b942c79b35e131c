/** Calls the JSON API. The token travels in a header and never in a cookie, so another site cannot make the browser send it. */
import { hexOf, unescaped } from "./byte-text.ts";
import { browserItems, tabItems } from "./parts/storage.ts";

export class ApiError extends Error {
  /** The HTTP status; 0 when no answer came. */
  readonly status: number;
  /** The error code of kvraft's JSON API. The answer of a proxy has none. */
  readonly code: string | undefined;
  /** What kvraft says has become of the request. */
  readonly outcome: string | undefined;

  constructor(status: number, message: string, code?: string, outcome?: string) {
    super(message);
    this.status = status;
    this.code = code;
    this.outcome = outcome;
  }
}

/** Whether kvraft has answered with this status. The same status of a proxy says nothing about the data. */
export const hasStatus = (error: unknown, status: number) =>
  error instanceof ApiError && error.code !== undefined && error.status === status;

export const isDenial = (error: unknown) => error instanceof ApiError && error.code === "ErrPermission";

/** Whether the same request may succeed when the cluster or the way to it works again. */
export const isOutage = (error: unknown): boolean =>
  error instanceof ApiError && (error.code === undefined || error.status >= 500);

export type Query = Record<string, string | number | undefined>;

export interface RequestOptions extends Pick<RequestInit, "body" | "signal"> {
  readonly query?: Query;
  readonly headers?: Record<string, string>;
}

/** Longer than the server's own timeout, so that the server's explanation arrives first. */
export const answerMsMax = 15_000;
/** The media types of the API. The login page of a proxy also has the status 200, and must not count as a success. */
const ownTypes = /^(application\/(json|octet-stream|vnd\.sqlite3)|text\/event-stream)/;
const notFromKvraft = "The answer is not from kvraft. A proxy may be in the way.";
const tokenItem = "kvraft-token";

/** Whether `kvraft console` serves this page. Its token comes with a link, and lasts as long as the command runs. */
export const needsLink =
  globalThis.document?.getElementById("console")?.dataset["access"]?.includes("needsLink") === true;

/** A login belongs to its tab. The token of a link serves all tabs of this origin, once the command has accepted it. */
export const tokenOfTab = (): string | null =>
  tabItems.getItem(tokenItem) ?? (needsLink ? browserItems.getItem(tokenItem) : null);
export const hasToken = (): boolean => tokenOfTab() !== null;

let endOfLogin: string | undefined;

/** Returns why the last login has ended, unless the user has logged out. */
export const whyLoginEnded = (): string | undefined => endOfLogin;

/** Fires the event `login` on the window. */
export function beginLogin(token: string): void {
  tabItems.setItem(tokenItem, token);
  endOfLogin = undefined;
  dispatchEvent(new Event("login"));
}

/** Takes the token of a link, and returns to the page that the link has replaced. */
function followLink(earlierHash: string): void {
  const [, token] = /^#token=([\w-]+)$/.exec(location.hash) ?? [];
  if (token === undefined) return;
  history.replaceState(null, "", earlierHash || "#");
  beginLogin(token);
}

/** Follows the link of `kvraft console` whenever the user opens it, in this tab or in another. */
export function followLinks(): void {
  if (!needsLink) return;
  followLink("");
  addEventListener("hashchange", ({ oldURL }) => followLink(new URL(oldURL).hash));
  addEventListener("storage", ({ key, newValue }) => {
    if (key === tokenItem && newValue && newValue !== tabItems.getItem(tokenItem)) beginLogin(newValue);
  });
}

/** Forgets the token, except that of a link, with which a reload tries again. Fires the event `login` on the window. */
export function endLogin(reason?: string): void {
  if (!needsLink) tabItems.removeItem(tokenItem);
  endOfLogin = reason;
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

/** Sends a request to a path below /v1, once. Throws an ApiError unless the server answers with success. */
export async function request(method: string, path: string, options: RequestOptions = {}): Promise<Response> {
  const token = tokenOfTab();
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
    throw new ApiError(0, "The server does not answer.");
  });
  if (response.ok && needsLink && token !== null) browserItems.setItem(tokenItem, token);
  if (response.ok && ownTypes.test(response.headers.get("Content-Type") ?? "")) return response;
  if (response.ok) throw new ApiError(response.status, notFromKvraft);
  const { code, message, outcome } = (await response.json().catch(() => undefined))?.error ?? {};
  if (typeof code !== "string")
    throw new ApiError(response.status, `A proxy answered with status ${response.status}.`);
  if (response.status === 401 && token !== null && token === tokenOfTab()) endLogin(message);
  if (code === "ErrPermission") noteDenial();
  throw new ApiError(response.status, message, code, outcome);
}

/** Replaces the browser's own words for a body that cannot be read. */
export function unreadable(error: unknown): never {
  throw new ApiError(0, error instanceof SyntaxError ? notFromKvraft : "The server's answer is incomplete.");
}

export async function read<Answer>(path: string, query: Query = {}): Promise<Answer> {
  return (await request("GET", path, { query })).json().catch(unreadable);
}

export const jsonBody = (body: object): RequestOptions => ({
  body: JSON.stringify(body),
  headers: { "Content-Type": "application/json" },
});
