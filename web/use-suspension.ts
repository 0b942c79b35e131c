import { useLayoutEffect, useState } from "preact/hooks";
import type { Position } from "./event-stream.ts";
import { useWindowEvent } from "./parts/route.ts";

const retryMs = 100;

/**
 * Returns true while the watch of this tab must stay disconnected. A browser has only six connections to a server, so six
 * watches would block the console. A hidden tab suspends its watch when another tab starts one, and resumes when shown.
 */
export function useSuspension(position: Position): boolean {
  const [isSuspended, setSuspended] = useState(false);
  useWindowEvent("visibilitychange", () => document.hidden || setSuspended(false));
  useLayoutEffect(() => {
    if (isSuspended) return undefined;
    let timer: number | undefined;
    const suspendIfHidden = () => {
      clearTimeout(timer);
      // The first event of a stream says where to continue. Without it, the watch would miss changes.
      if (position.lastId === undefined) timer = setTimeout(suspendIfHidden, retryMs);
      else setSuspended(document.hidden);
    };
    const tabs = new BroadcastChannel("kvraft-watch");
    tabs.onmessage = suspendIfHidden;
    tabs.postMessage("started");
    return () => {
      clearTimeout(timer);
      tabs.close();
    };
  }, [isSuspended]);
  return isSuspended;
}
