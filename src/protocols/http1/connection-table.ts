import { reservedConnectionsMax, reserveEvery, streamBytes } from "./http-limits.ts";

/**
 * What a connection is used for, in rising order. A "request" is a probe, or has not become a call yet. A "stream" is a call
 * that lasts as long as its client wants, such as a watch.
 */
export const useRanks = { idle: 0, request: 1, call: 2, stream: 3 } as const;
export type ConnectionUse = keyof typeof useRanks;

/**
 * The connections of a port, by their use. One with a call never gives way to a new one. So calls must leave room for
 * probes, and streams for short calls.
 */
export class ConnectionTable<Connection> {
  readonly #uses = new Map<Connection, ConnectionUse>();
  /** In each set, the connection that has had this use longest is the first. */
  readonly #byUse: Readonly<Record<ConnectionUse, Set<Connection>>> = {
    idle: new Set(),
    request: new Set(),
    call: new Set(),
    stream: new Set(),
  };
  readonly #connectionsMax: () => number;
  readonly #bytesMax: number;

  constructor(connectionsMax: () => number, bytesMax: number) {
    this.#connectionsMax = connectionsMax;
    this.#bytesMax = bytesMax;
  }

  get size(): number {
    return this.#uses.size;
  }

  /** The lowest connection limit under which the port would have admitted all its current calls and streams. */
  get neededCount(): number {
    const withReserves = (count: number, reserves: number): number =>
      count + reserves * reserveOf((count * reserveEvery) / (reserveEvery - reserves));
    return Math.max(withReserves(this.#busyCount, 1), withReserves(this.#byUse.stream.size, 2));
  }

  get #busyCount(): number {
    return this.#byUse.call.size + this.#byUse.stream.size;
  }

  /** The connection that gives way next. The newest idle ones may not have had the time to ask, so they come last. */
  get spare(): Connection | undefined {
    const { idle, request } = this.#byUse;
    const [oldest] = idle.size > reserveOf(this.#connectionsMax()) || request.size === 0 ? idle : request;
    return oldest;
  }

  [Symbol.iterator](): Iterator<Connection> {
    return this.#uses.keys();
  }

  add(connection: Connection): void {
    this.#set(connection, "idle");
  }

  delete(connection: Connection): void {
    this.#byUse[this.#uses.get(connection) ?? "idle"].delete(connection);
    this.#uses.delete(connection);
  }

  /** Raises a connection to `use` until `rest` is called. Returns an error text if the port has no capacity for that. */
  use(connection: Connection, use: ConnectionUse): string | undefined {
    const before = this.#uses.get(connection);
    if (before === undefined || useRanks[use] <= useRanks[before]) return undefined;
    const problem = use === "request" ? undefined : this.#problemOf(before, use);
    if (problem === undefined) this.#set(connection, use);
    return problem;
  }

  rest(connection: Connection): void {
    if (this.#uses.has(connection)) this.#set(connection, "idle");
  }

  #problemOf(before: ConnectionUse, use: ConnectionUse): string | undefined {
    const most = this.#connectionsMax();
    const streams = this.#byUse.stream.size;
    if (
      (before !== "call" && this.#busyCount >= most - reserveOf(most)) ||
      (use === "stream" && streams >= most - 2 * reserveOf(most))
    )
      return (
        `nearly all of the port's ${most} connections have open calls; ` +
        'use another member, or raise the setting "connections", the limit of open files or that of memory'
      );
    if (use === "stream" && streams * streamBytes >= this.#bytesMax)
      return `the streams of ${streams} connections need the memory for clients; raise limits.clientBytes`;
    return undefined;
  }

  #set(connection: Connection, use: ConnectionUse): void {
    this.#byUse[this.#uses.get(connection) ?? "idle"].delete(connection);
    this.#byUse[use].add(connection);
    this.#uses.set(connection, use);
  }
}

function reserveOf(connectionsMax: number): number {
  return Math.min(reservedConnectionsMax, Math.ceil(connectionsMax / reserveEvery));
}
