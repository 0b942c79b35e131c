import { useLayoutEffect, useState } from "preact/hooks";
import type { Position } from "./event-stream.ts";
import { useWindowEvent } from "./parts/route.ts";

const retryMs = 100;

/**
 * Returns true while a watch must leave its connection to other tabs. A browser has only six connections to a server, so
 * six watches would block the console. A hidden tab gives way when another tab starts a watch, until it is shown again.
 */
export function useGivingWay(position: Position): boolean {
  const [isGivingWay, setGivingWay] = useState(false);
  useWindowEvent("visibilitychange", () => document.hidden || setGivingWay(false));
  useLayoutEffect(() => {
    if (isGivingWay) return undefined;
    let timer: number | undefined;
    const giveWay = () => {
      clearTimeout(timer);
      // The first event of a stream says where to continue. Without it, the watch would miss changes.
      if (position.lastId === undefined) timer = setTimeout(giveWay, retryMs);
      else setGivingWay(document.hidden);
    };
    const tabs = new BroadcastChannel("kvraft-watch");
    tabs.onmessage = giveWay;
    tabs.postMessage("started");
    return () => {
      clearTimeout(timer);
      tabs.close();
    };
  }, [isGivingWay]);
  return isGivingWay;
}
