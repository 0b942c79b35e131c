/** Returns how many snapshot transfers a node has begun, from its log. */
export function fetchesBegun(log: string): number {
  return [...log.matchAll(/Fetching the state after entry \d+/g)].length;
}

/** Returns how many snapshots a node has installed, from its log. */
export function fetchesDone(log: string): number {
  return [...log.matchAll(/Installed the state after entry \d+/g)].length;
}
