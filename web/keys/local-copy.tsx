/** Lets the page Keys read this member's own copy of the data when the cluster cannot answer a linearizable read. */
import { useLayoutEffect, useState } from "preact/hooks";
import { hasStatus, type Query, request, unreadable } from "../api.ts";
import { useWindowEvent } from "../parts/route.ts";
import { reloadAll, useLoad } from "../parts/use-load.ts";
import { duration } from "../quantities.ts";

/** Whether the note is on the screen. Without it, no read is stale. */
let isAllowed = false;
/** Why the reads are stale. It stays until the cluster answers again, because each linearizable read may take seconds to fail. */
let cause: string | undefined;
/** The greatest age of the answers since then. It is infinite if one had no known age. */
let ageMs: number | undefined;
/** Repeats the linearizable read that has failed. */
let retry: () => Promise<unknown>;
const retryMs = 2_000;

function reset(): void {
  cause = ageMs = undefined;
  dispatchEvent(new Event("local-copy"));
}
// This listener is the first, so the parts of the page then try linearizable reads again.
addEventListener("reload", reset);

export async function requestKeys(path: string, query: Query): Promise<Response> {
  if (cause === undefined) {
    try {
      return await request("GET", path, { query });
    } catch (error) {
      // 421 is the answer of a fenced cluster or a halted standby, and 503 that of a missing quorum or source.
      if (!isAllowed || !(hasStatus(error, 421) || hasStatus(error, 503))) throw error;
      cause ??= (error as Error).message;
      retry = () =>
        request("GET", path, { query }).catch((again) => hasStatus(again, 404) || Promise.reject(again));
    }
  }
  const why = cause;
  const response = await request("GET", path, { query: { ...query, stale: 1 } });
  // After a reload meanwhile, this answer may still be shown.
  if (isAllowed) cause ??= why;
  ageMs = Math.max(ageMs ?? 0, Number(response.headers.get("Kvraft-Age-Ms") ?? Number.POSITIVE_INFINITY));
  dispatchEvent(new Event("local-copy"));
  return response;
}

export async function readKeys<Answer>(path: string, query: Query): Promise<Answer> {
  return (await requestKeys(path, query)).json().catch(unreadable);
}

async function leaveLocalCopy(): Promise<void> {
  if (cause === undefined) return;
  await retry();
  if (cause !== undefined) reloadAll();
}

export function LocalCopyNote() {
  const [, setShown] = useState({});
  useWindowEvent("local-copy", () => setShown({}));
  useLayoutEffect(() => {
    isAllowed = true;
    return () => {
      isAllowed = false;
      reset();
    };
  }, []);
  useLoad(leaveLocalCopy, [], retryMs);
  if (ageMs === undefined) return null;
  const age = Number.isFinite(ageMs)
    ? `was at most ${duration(ageMs)} old when it was read`
    : "is of unknown age";
  return (
    <p class="note warn" role="status">
      <b>Stale data.</b> This page shows the copy of this member, which {age}. It keeps trying the cluster.{" "}
      <small>{cause}</small>
    </p>
  );
}
