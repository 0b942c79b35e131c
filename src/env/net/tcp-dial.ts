import type { Socket as NodeSocket } from "node:net";
import { isIp } from "../../address/address.ts";
import type { Clock } from "../clock.ts";
import { codeOf } from "../error-code.ts";
import { nodeNet } from "../node-modules.ts";
import { Scope, Task } from "../tasks/scope.ts";
import type { HostNames, LookupOutcome } from "./host-names.ts";
import type { ConnectFailure, Socket, SocketHandler } from "./net.ts";

/** If an address does not answer within this time (ms), the next address of the host is tried, too. */
const nextAddressMs = 100;
/** If a host name resolves to several IP addresses, a connection attempt tries at most this many of them. */
const addressesMax = 4;

/**
 * The rank of each kind of connection failure. If a host's IP addresses fail in different ways, the failure with the highest
 * rank is reported. So `refused` is reported only if every address that was tried refused the connection.
 */
const certainty: Record<ConnectFailure, number> = { refused: 0, reset: 1, unreachable: 2 };

interface Failed {
  readonly reason: string;
  readonly kind: ConnectFailure;
}

/** A connection to one IP address, from its beginning. */
export interface DialAttempt {
  /** Wraps the connection in a `Socket`, and passes that to `opened`. Call it only when it is connected. */
  adopt(opened: (socket: Socket) => SocketHandler): void;
  destroy(): void;
}

/** Makes attempts through node:net. Destroying one closes its descriptor at once. */
export function nodeAttempts(
  adopt: (connection: NodeSocket, opened: (socket: Socket) => SocketHandler) => void,
): DialRuntime["attempt"] {
  return (address, port, connected, failed) => {
    const connection = new (nodeNet().Socket)({ allowHalfOpen: true });
    connection.once("connect", connected).once("error", failed);
    try {
      connection.connect(port, address);
    } catch (error) {
      void Promise.resolve().then(() => failed(error));
    }
    return { adopt: (opened) => adopt(connection, opened), destroy: () => void connection.destroy() };
  };
}

/** The dependencies of `TcpDial` that differ between Bun and Node.js. */
export interface DialRuntime {
  readonly clock: Clock;
  readonly names: HostNames;
  /** Begins to connect to an IP address. Calls one of the callbacks, in a later iteration of the event loop. */
  attempt(
    address: string,
    port: number,
    connected: () => void,
    failed: (error: unknown) => void,
  ): DialAttempt;
  /**
   * Checks whether this machine has a route to `address`. Returns the error code if it has none, otherwise undefined. Needed
   * because Bun may report a missing route as ECONNREFUSED.
   */
  noRouteTo?(address: string, port: number): Promise<string | undefined>;
}

/**
 * One attempt to connect to a host. It looks up the name, tries the addresses one after the other, and keeps the
 * first connection that opens.
 */
export class TcpDial {
  readonly #runtime: DialRuntime;
  readonly #host: string;
  readonly #port: number;
  readonly #opened: (socket: Socket) => SocketHandler;
  readonly #failed: (reason: string, kind: ConnectFailure) => void;
  readonly #scope: Scope;
  readonly #nextAttempt: Task;
  readonly #attempts = new Set<DialAttempt>();
  #left: string[] = [];
  #failure: Failed | undefined;

  constructor(
    runtime: DialRuntime,
    host: string,
    port: number,
    opened: (socket: Socket) => SocketHandler,
    failed: (reason: string, kind: ConnectFailure) => void,
  ) {
    this.#runtime = runtime;
    this.#host = host;
    this.#port = port;
    this.#opened = opened;
    this.#failed = failed;
    this.#scope = new Scope(runtime.clock);
    this.#nextAttempt = new Task(this.#scope, () => this.#tryNext());
  }

  start(): this {
    const found = (outcome: LookupOutcome): void => {
      if (!outcome.ok) return this.#reportFailure({ reason: whyUnknown(outcome.code), kind: "unreachable" });
      this.#left = outcome.addresses.slice(0, addressesMax);
      this.#nextAttempt.run();
    };
    if (isIp(this.#host)) found({ ok: true, addresses: [this.#host] });
    else this.#scope.onClose(this.#runtime.names.lookUp(this.#host, found).cancel);
    return this;
  }

  /** Cancels the attempt and closes its descriptors. Neither `opened` nor `failed` is called afterwards. */
  cancel(): void {
    this.#scope.close();
    for (const attempt of this.#attempts) attempt.destroy();
    this.#attempts.clear();
  }

  #tryNext(): number | undefined {
    const address = this.#left.shift()!;
    const attempt: DialAttempt = this.#runtime.attempt(
      address,
      this.#port,
      () => this.#connected(attempt),
      (error) => void this.#attemptFailed(attempt, address, error),
    );
    this.#attempts.add(attempt);
    return this.#left.length > 0 ? nextAddressMs : undefined;
  }

  #connected(attempt: DialAttempt): void {
    if (this.#scope.isClosed) return void attempt.destroy();
    this.#attempts.delete(attempt);
    this.cancel();
    attempt.adopt(this.#opened);
  }

  async #attemptFailed(attempt: DialAttempt, address: string, error: unknown): Promise<void> {
    if (this.#scope.isClosed) return;
    const code = String(codeOf(error) ?? error);
    const failed = await failureOf(this.#runtime, code, address, this.#port);
    if (this.#scope.isClosed) return;
    this.#attempts.delete(attempt);
    if (this.#failure === undefined || certainty[failed.kind] >= certainty[this.#failure.kind])
      this.#failure = failed;
    if (this.#left.length > 0) this.#nextAttempt.run();
    else if (this.#attempts.size === 0) this.#reportFailure(this.#failure);
  }

  /**
   * Calls the callback `#failed` in a later iteration of the event loop. If it ran directly and threw, a `catch` further up
   * the stack could swallow the error and hide a bug.
   */
  #reportFailure({ reason, kind }: Failed): void {
    this.#runtime.clock.soon(() => {
      if (this.#scope.isClosed) return;
      this.#scope.close();
      this.#failed(reason, kind);
    });
  }
}

async function failureOf(runtime: DialRuntime, code: string, address: string, port: number): Promise<Failed> {
  if (code !== "ECONNREFUSED")
    return { reason: whyUnreachable(code), kind: code === "ECONNRESET" ? "reset" : "unreachable" };
  const cause = await runtime.noRouteTo?.(address, port);
  return { reason: whyUnreachable(cause ?? code), kind: cause === undefined ? "refused" : "unreachable" };
}

function whyUnknown(code: string): string {
  if (code === "ENOTFOUND" || code === "ENODATA") return "the host is unknown";
  if (code === "ETOOMANYLOOKUPS") return "too many lookups of host names are under way";
  return `the lookup of the host's name failed (${code}); check the name and this machine's resolver`;
}

function whyUnreachable(code: string): string {
  if (code === "ECONNREFUSED") return "the connection was refused, nothing listens there";
  if (code === "ECONNRESET") return "the other side reset the connection while it was made";
  if (code === "ENETUNREACH" || code === "EHOSTUNREACH") return "this machine has no route to the host";
  return code;
}
