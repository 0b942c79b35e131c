import type { Clock } from "../env/clock.ts";
import type { Result } from "../kv/result.ts";
import type { Status } from "../kv/result-status.ts";
import type { Login } from "../kv/users/login.ts";
import { Queue } from "../lib/queue.ts";
import type { Driver } from "../replica/driver.ts";
import { type Caller, type ClientConnection, ownSource, type RefusalFacts } from "./caller.ts";

const largeBytes = 32 * 1024;
/** While other clients are active, a connection starts no further write as long as it has this many bytes in flight. */
const runningBytesMax = 512 * 1024;
/**
 * Large writes are held back only up to these limits of bytes and time, so that they are still batched on a slow disk or
 * network.
 */
const waitingBytesMax = 96 * 1024 * 1024;
const waitMsMax = 3000;
/** After a small request, a connection counts as active for between this many ms and twice as many. */
const activeMs = 1000;

interface Lane {
  readonly waiting: Queue<PacedWrite>;
  runningBytes: number;
}

/**
 * Paces the large writes of a connection while other clients are active. The log is applied in order, so large entries delay
 * the small writes and reads that come after them.
 */
export class LargeWrites {
  readonly #clock: Clock;
  readonly #driver: Pick<Driver, "applier" | "schedule">;
  readonly #lanes = new Map<ClientConnection, Lane>();
  #waitingBytes = 0;
  /** The last two connections that have sent a small request. */
  #active: ClientConnection | undefined;
  #activeBefore: ClientConnection | undefined;
  #agedAtMs = 0;

  constructor(clock: Clock, driver: Pick<Driver, "applier" | "schedule">) {
    this.#clock = clock;
    this.#driver = driver;
  }

  noteSmall(source: ClientConnection): void {
    if (source === this.#active || source === ownSource) return;
    this.#activeBefore = this.#active ?? this.#activeBefore;
    this.#active = source;
  }

  /**
   * Whether a write must be queued with `add`. A small write also queues behind its connection's waiting writes, to keep
   * their order.
   */
  mustPace(source: ClientConnection, bytes: number): boolean {
    if (bytes < largeBytes) this.noteSmall(source);
    else if (this.#hasOthers(source)) return true;
    return this.#lanes.size > 0 && (this.#lanes.get(source)?.waiting.length ?? 0) > 0;
  }

  add(caller: Caller, bytes: number, propose: (caller: Caller) => void): void {
    const lane = this.#lanes.get(caller.source) ?? { waiting: new Queue<PacedWrite>(), runningBytes: 0 };
    this.#lanes.set(caller.source, lane);
    const ended = (): void => {
      lane.runningBytes -= bytes;
      this.#driver.schedule();
    };
    lane.waiting.push(new PacedWrite(caller, bytes, this.#clock.monotonicMs(), propose, ended));
    this.#waitingBytes += bytes;
    this.#advance(caller.source, lane);
  }

  iterationBegins(): void {
    if (this.#lanes.size > 0) for (const [source, lane] of this.#lanes) this.#advance(source, lane);
  }

  tick(nowMs: number): void {
    if (nowMs - this.#agedAtMs < activeMs) return;
    this.#agedAtMs = nowMs;
    this.#activeBefore = this.#active;
    this.#active = undefined;
  }

  /** Returns the writes that were not proposed. */
  takeAll(): Caller[] {
    const all = [...this.#lanes.values()].flatMap(({ waiting }) => [...waiting]);
    for (const { waiting } of this.#lanes.values()) waiting.clear();
    this.#lanes.clear();
    this.#waitingBytes = 0;
    return all;
  }

  #hasOthers(source: ClientConnection): boolean {
    return (this.#active ?? source) !== source || (this.#activeBefore ?? source) !== source;
  }

  #advance(source: ClientConnection, lane: Lane): void {
    const nowMs = this.#clock.monotonicMs();
    for (let write = lane.waiting.first; write !== undefined; write = lane.waiting.first) {
      const waitedMs = Math.floor(nowMs - write.arrivedMs);
      const mayWait =
        this.#waitingBytes <= waitingBytesMax && waitedMs < Math.min(waitMsMax, write.remainingMs / 3);
      const isFull = lane.runningBytes >= runningBytesMax || this.#driver.applier.isUnderPressure;
      if (isFull && mayWait && this.#hasOthers(source)) return;
      lane.waiting.shift();
      this.#waitingBytes -= write.bytes;
      lane.runningBytes += write.bytes;
      write.remainingMs = Math.max(1, write.remainingMs - waitedMs);
      if (write.isGone) write.refused("ErrBusy", "The client has stopped waiting");
      else write.propose(write);
    }
    if (lane.runningBytes === 0) this.#lanes.delete(source);
  }
}

/** A large write that is being paced. It wraps the caller, and tells the connection's queue when the write is answered. */
class PacedWrite implements Caller {
  readonly source: ClientConnection;
  readonly login: Login | undefined;
  readonly mayForward: boolean;
  remainingMs: number;
  readonly bytes: number;
  readonly arrivedMs: number;
  readonly propose: (caller: Caller) => void;
  readonly #caller: Caller;
  readonly #ended: () => void;

  constructor(
    caller: Caller,
    bytes: number,
    arrivedMs: number,
    propose: (caller: Caller) => void,
    ended: () => void,
  ) {
    this.source = caller.source;
    this.login = caller.login;
    this.mayForward = caller.mayForward;
    this.remainingMs = caller.remainingMs;
    this.bytes = bytes;
    this.arrivedMs = arrivedMs;
    this.propose = propose;
    this.#caller = caller;
    this.#ended = ended;
  }

  get isGone(): boolean | undefined {
    return this.#caller.isGone;
  }

  done(result: Result): void {
    this.#ended();
    this.#caller.done(result);
  }

  refused(status: Status, text: string, facts?: RefusalFacts): void {
    this.#ended();
    this.#caller.refused(status, text, facts);
  }

  unknown(text: string): void {
    this.#ended();
    this.#caller.unknown(text);
  }
}
