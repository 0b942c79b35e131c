import type { Clock } from "../env/clock.ts";
import type { Result } from "../kv/result.ts";
import { type Bytes, ownedBytes } from "../lib/bytes.ts";
import { Queue } from "../lib/queue.ts";
import type { Driver } from "../replica/driver.ts";
import { decodeCommand } from "../wire/command.ts";
import type { KeyCommand } from "../wire/command-facts.ts";
import type { Status } from "../wire/result-status.ts";
import type { Login } from "../wire/users/login.ts";
import { type Caller, type ClientConnection, ownSource, type RefusalFacts, writeIdOf } from "./caller.ts";
import { WriteWindow, workOfCommand } from "./write-window.ts";

/** Beyond these limits of memory and time, or a third of its own time, a held write starts however full the window is. */
const heldBytesMax = 96 * 1024 * 1024;
const holdMsMax = 3000;
/** Writes that are due may exceed the batch of an iteration by this much work, or a busy cluster would starve them. */
const dueWorkMax = 16 * 1024 * 1024;
/** About how many bytes of memory a held write takes besides its command. */
const writeBytes = 512;
/** A store that is behind applies so few bytes per tick that one write of this size would hold up all others. */
const largeBytes = 128 * 1024;
/** After a request, a connection counts as active for between this many ms and twice as many. */
const activeMs = 5000;

type Propose = (caller: Caller, command: KeyCommand, bytes: Bytes, chunk: Bytes) => void;

/** The writes of one connection. */
class Lane {
  readonly source: ClientConnection;
  /** Whether the connection is a follower's, which carries the writes of all its clients. */
  readonly isOfMember: boolean;
  runningWork = 0;

  constructor({ source, isForwarded }: Caller) {
    this.source = source;
    this.isOfMember = isForwarded === true;
  }
}

interface HeldWrite {
  /** Undefined once a later attempt has replaced the write. */
  caller: Caller | undefined;
  /** Undefined if it must be decoded again, because it pointed into a chunk that was not worth keeping. */
  readonly command: KeyCommand | undefined;
  readonly bytes: Bytes;
  readonly work: number;
  readonly arrivedMs: number;
  dueMs: number;
  /** The same for all attempts of a write. Undefined without a session. */
  readonly id: string | undefined;
}

/** The held writes of one connection, in the order of their arrival. */
class Backlog {
  readonly #writes = new Queue<HeldWrite>();
  /** The writes that are due before all later ones, so the first is the most urgent. */
  readonly #urgent = new Queue<HeldWrite>();
  readonly #byId = new Map<string, HeldWrite>();

  get first(): HeldWrite | undefined {
    return this.#writes.first;
  }

  /** When the first write must start, for its own sake or for that of a write behind it. */
  get dueMs(): number {
    return this.#urgent.first!.dueMs;
  }

  /** Returns the caller of an earlier attempt, which the write replaces. */
  push(write: HeldWrite): Caller | undefined {
    const earlier = write.id === undefined ? undefined : this.#byId.get(write.id);
    // The library repeats a write sooner than a hold may end, so a new attempt must not begin the hold anew.
    write.dueMs = Math.min(write.dueMs, earlier?.dueMs ?? Infinity);
    this.#writes.push(write);
    while (this.#urgent.length > 0 && this.#urgent.last!.dueMs >= write.dueMs) this.#urgent.pop();
    this.#urgent.push(write);
    if (write.id === undefined) return undefined;
    // The new attempt does not take the earlier one's position, where it could overtake a write that is being repeated.
    const replaced = earlier?.caller;
    if (earlier !== undefined) earlier.caller = undefined;
    this.#byId.set(write.id, write);
    return replaced;
  }

  shift(): void {
    const write = this.#writes.shift();
    if (this.#urgent.first === write) this.#urgent.shift();
    if (write.id !== undefined && write.caller !== undefined) this.#byId.delete(write.id);
  }
}

/**
 * Admits the writes of several connections fairly. The log is applied in order, so all work in flight delays the writes and
 * reads that come after it. While another connection is active, a write therefore starts only if one of these holds:
 *
 * - Its connection has nothing in flight.
 * - Its connection stays within an equal share of the window.
 * - All connections together stay within the window.
 * - Holding it any longer could make it fail, or would take too much memory.
 *
 * While the store is behind, only the last reason starts a large write. A follower paces the writes that it forwards.
 */
export class WritePacer {
  readonly #clock: Clock;
  readonly #driver: Pick<Driver, "applier" | "schedule">;
  readonly #propose: Propose;
  readonly #window = new WriteWindow();
  /** The connections that have writes in flight or held. */
  readonly #lanes = new Map<ClientConnection, Lane>();
  readonly #backlogs = new Map<Lane, Backlog>();
  #runningWork = 0;
  #heldBytes = 0;
  /** How much more held work may start in this iteration of the event loop. */
  #batchWork = 0;
  /** The write that is being proposed. If it is answered meanwhile, it has not gone through the log. */
  #starting: RunningWrite | undefined;
  /** The last two connections that have sent a request. */
  #active: ClientConnection | undefined;
  #activeBefore: ClientConnection | undefined;
  #agedAtMs = 0;

  constructor(clock: Clock, driver: Pick<Driver, "applier" | "schedule">, propose: Propose) {
    this.#clock = clock;
    this.#driver = driver;
    this.#propose = propose;
  }

  noteActive(source: ClientConnection): void {
    if (source === this.#active || source === ownSource) return;
    this.#activeBefore = this.#active ?? this.#activeBefore;
    this.#active = source;
  }

  /** Proposes the write, at once or later. `bytes` is the encoded command, a view into `chunk`. */
  add(caller: Caller, command: KeyCommand, bytes: Bytes, chunk: Bytes): void {
    this.noteActive(caller.source);
    let lane = this.#lanes.get(caller.source);
    if (lane === undefined) {
      lane = new Lane(caller);
      this.#lanes.set(caller.source, lane);
    }
    const work = workOfCommand(command, bytes.length);
    const arrivedMs = this.#clock.monotonicMs();
    let backlog = this.#backlogs.get(lane);
    // The connections that wait have the first claim to the rest of the window.
    if (backlog === undefined && this.#mayStart(lane, work, bytes, this.#backlogs.size === 0))
      return this.#start(new RunningWrite(this, lane, caller, work, arrivedMs, 0), command, bytes, chunk);
    if (backlog === undefined) {
      backlog = new Backlog();
      this.#backlogs.set(lane, backlog);
    }
    const owned = ownedBytes(bytes, chunk);
    const { session } = command;
    const replaced = backlog.push({
      caller,
      command: owned === bytes ? command : undefined,
      bytes: owned,
      work,
      arrivedMs,
      dueMs: arrivedMs + Math.min(holdMsMax, caller.remainingMs / 3),
      id: session && writeIdOf(caller, session),
    });
    this.#heldBytes += owned.length + writeBytes;
    replaced?.refused("ErrBusy", "The client has sent the write again");
    this.#driver.schedule();
  }

  iterationBegins(): void {
    if (this.#backlogs.size === 0) return;
    const nowMs = this.#clock.monotonicMs();
    this.#batchWork = this.#window.batchWork;
    for (const mayUseRest of [false, true])
      for (const [lane, backlog] of this.#backlogs) {
        if (this.#advance(lane, backlog, nowMs, mayUseRest)) continue;
        // The next iteration begins with the other connections.
        this.#backlogs.delete(lane);
        this.#backlogs.set(lane, backlog);
        return this.#driver.schedule();
      }
    if (this.#backlogs.size > 0) this.#window.probeIfDue(nowMs);
  }

  tick(nowMs: number): void {
    if (nowMs - this.#agedAtMs < activeMs) return;
    this.#agedAtMs = nowMs;
    this.#activeBefore = this.#active;
    this.#active = undefined;
  }

  /** Returns the writes that were not proposed. */
  takeAll(): Caller[] {
    const callers: Caller[] = [];
    for (const [lane, backlog] of this.#backlogs) {
      for (let write = backlog.first; write !== undefined; backlog.shift(), write = backlog.first)
        if (write.caller !== undefined) callers.push(write.caller);
      this.#endBacklog(lane);
    }
    this.#heldBytes = 0;
    return callers;
  }

  /** For `RunningWrite`. `isDone` says that its command was applied. */
  ended(write: RunningWrite, isDone: boolean): void {
    const { lane, work } = write;
    const isLimiting = this.#backlogs.size > 0;
    lane.runningWork -= work;
    this.#runningWork -= work;
    if (isDone && write !== this.#starting)
      this.#window.measured(work, this.#clock.monotonicMs() - write.startedMs, isLimiting);
    this.#window.ended(write.number);
    if (isLimiting) this.#driver.schedule();
    if (lane.runningWork === 0 && !this.#backlogs.has(lane)) this.#lanes.delete(lane.source);
  }

  #mayStart(
    { source, isOfMember, runningWork }: Lane,
    work: number,
    bytes: Bytes,
    mayUseRest: boolean,
  ): boolean {
    const isAlone = (this.#active ?? source) === source && (this.#activeBefore ?? source) === source;
    if (isAlone) return true;
    if (bytes.length >= largeBytes && this.#driver.applier.isUnderPressure) return false;
    if (runningWork === 0) return true;
    const window = this.#window.work;
    if (runningWork + work <= window / (isOfMember ? 2 : this.#lanes.size)) return true;
    return mayUseRest && this.#runningWork + work <= window;
  }

  /** Starts the held writes that may start. Returns false if the batch of this iteration is full. */
  #advance(lane: Lane, backlog: Backlog, nowMs: number, mayUseRest: boolean): boolean {
    for (let write = backlog.first; write !== undefined; write = backlog.first) {
      const { caller, bytes, work } = write;
      // The write of a client that has died must not come after those of its successor.
      const isWanted = caller !== undefined && caller.isGone !== true && lane.source.isOpen;
      const mayWait = isWanted && nowMs < backlog.dueMs && this.#heldBytes <= heldBytesMax;
      if (mayWait && !this.#mayStart(lane, work, bytes, mayUseRest)) return true;
      if (this.#batchWork <= (mayWait ? 0 : -dueWorkMax)) return false;
      if (isWanted) this.#batchWork -= work;
      backlog.shift();
      this.#heldBytes -= bytes.length + writeBytes;
      if (caller === undefined) continue;
      if (!isWanted) caller.refused("ErrBusy", "The client has stopped waiting");
      else {
        const running = new RunningWrite(
          this,
          lane,
          caller,
          work,
          nowMs,
          Math.floor(nowMs - write.arrivedMs),
        );
        this.#start(running, write.command ?? (decodeCommand(bytes) as KeyCommand), bytes, bytes);
      }
    }
    this.#endBacklog(lane);
    return true;
  }

  #endBacklog(lane: Lane): void {
    this.#backlogs.delete(lane);
    if (lane.runningWork === 0) this.#lanes.delete(lane.source);
  }

  #start(write: RunningWrite, command: KeyCommand, bytes: Bytes, chunk: Bytes): void {
    write.lane.runningWork += write.work;
    this.#runningWork += write.work;
    write.number = this.#window.started();
    this.#starting = write;
    this.#propose(write, command, bytes, chunk);
    this.#starting = undefined;
  }
}

/** A write in flight. It wraps the caller, and tells the pacer when the write is answered. */
class RunningWrite implements Caller {
  readonly source: ClientConnection;
  readonly login: Login | undefined;
  readonly mayForward: boolean;
  readonly remainingMs: number;
  readonly lane: Lane;
  readonly work: number;
  readonly startedMs: number;
  number = 0;
  readonly #pacer: WritePacer;
  readonly #caller: Caller;

  constructor(pacer: WritePacer, lane: Lane, caller: Caller, work: number, nowMs: number, heldMs: number) {
    this.source = caller.source;
    this.login = caller.login;
    this.mayForward = caller.mayForward;
    this.remainingMs = heldMs === 0 ? caller.remainingMs : Math.max(1, caller.remainingMs - heldMs);
    this.lane = lane;
    this.work = work;
    this.startedMs = nowMs;
    this.#pacer = pacer;
    this.#caller = caller;
  }

  done(result: Result): void {
    this.#pacer.ended(this, true);
    this.#caller.done(result);
  }

  refused(status: Status, text: string, facts?: RefusalFacts): void {
    this.#pacer.ended(this, false);
    this.#caller.refused(status, text, facts);
  }

  unknown(text: string): void {
    this.#pacer.ended(this, false);
    this.#caller.unknown(text);
  }
}
