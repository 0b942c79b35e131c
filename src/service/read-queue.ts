import { shareMs, TimeShare } from "../env/scheduler.ts";
import { assert } from "../lib/assert.ts";
import type { Replica } from "../replica/replica.ts";
import type { ClientConnection, Read } from "./caller.ts";
import { OverdueKeys } from "./overdue-keys.ts";
import { ReadRotation } from "./read-rotation.ts";
import { type ReadOwner, ReadTask } from "./read-task.ts";
import type { RequestContext } from "./request-context.ts";
import { slicedBytesMax } from "./service-limits.ts";

type Sources = Pick<Replica, "clock" | "driver" | "history" | "machine" | "time">;

/**
 * Holds every read from the moment at which the state is recent enough for it until it is answered. A task is in exactly one
 * place: in line for a slice, or set aside as its last `ReadProgress` says. Ranges and transactions have a line and a share
 * of the iteration of their own, so that they do not delay reads of single keys.
 */
export class ReadQueue implements ReadOwner {
  readonly replica: Sources;
  readonly requests: RequestContext;
  readonly overdueKeys = new OverdueKeys();
  readonly sliceTime: TimeShare;
  readonly listTime: TimeShare;
  readonly #smallTime: TimeShare;
  readonly #longTime: TimeShare;
  readonly #small = new ReadRotation<ReadTask>((task) => this.#advance(task));
  readonly #long = new ReadRotation<ReadTask>((task) => this.#advance(task));
  /** The tasks that are paused or full. */
  readonly #paused = new Set<ReadTask>();
  readonly #cold = new Set<ReadTask>();
  readonly #overdue = new Set<ReadTask>();
  /** The tasks that hold a pin, oldest first, each with its `pinnedBytes` after its last slice. */
  readonly #pinned = new Map<ReadTask, number>();
  #pinnedBytes = 0;
  #smallCount = 0;
  /** The value of `#otherWork` at the last tick, and at the one before it. */
  #tickedWork = { last: 0, before: 0 };

  constructor(replica: Sources, requests: RequestContext) {
    const { clock } = replica;
    this.replica = replica;
    this.requests = requests;
    this.sliceTime = new TimeShare(clock, shareMs.readSlice);
    this.listTime = new TimeShare(clock, shareMs.listPage);
    this.#smallTime = new TimeShare(clock, shareMs.smallReads);
    this.#longTime = new TimeShare(clock, shareMs.longReads);
  }

  /** The number of reads in line, without those of backlogged connections. */
  get count(): number {
    return this.#small.count + this.#long.count;
  }

  get asideCount(): number {
    return this.#paused.size + this.#cold.size + this.#overdue.size;
  }

  get hasOverdue(): boolean {
    return this.#overdue.size > 0;
  }

  /** Whether no other read is in line, and neither a small read nor a write has come since the tick before the last one. */
  get isQuiet(): boolean {
    return this.count === 0 && this.#otherWork === this.#tickedWork.before;
  }

  tick(): void {
    this.#tickedWork = { last: this.#otherWork, before: this.#tickedWork.last };
  }

  add(reads: readonly Read[]): void {
    for (const read of reads) this.#lineUp(new ReadTask(this, read));
  }

  iterationBegins(): void {
    this.#smallTime.reset();
    this.#longTime.reset();
    if (this.#pinned.size > 0) this.#unpinAbandoned();
    if (this.#paused.size > 0) this.#resume(this.#paused);
  }

  /** Answers reads until none is left or this iteration of the event loop has no time left for them. */
  answer(): void {
    this.#smallTime.begin();
    if (this.#small.count > 0) this.#small.answer(this.#smallTime.hasTime);
    if (this.#long.count > 0 && this.#longTime.hasTime()) this.#long.answer(this.#longTime.hasTime);
  }

  /** Resumes the reads of a connection that was backlogged. */
  hasRoomAgain(source: ClientConnection): void {
    this.#small.hasRoomAgain(source);
    this.#long.hasRoomAgain(source);
  }

  /** Drops the reads of a closed connection. Those that are set aside are dropped when they would resume. */
  left(source: ClientConnection): void {
    this.#small.left(source);
    this.#long.left(source);
  }

  retryOverdue(): void {
    this.overdueKeys.clear();
    this.#resume(this.#overdue);
  }

  /** Removes and returns the overdue reads that have waited for longer than `waitMsOf` allows. */
  takeOverdue(waitMsOf: (read: Read) => number): Read[] {
    const nowMs = this.replica.clock.monotonicMs();
    const late = [...this.#overdue].filter((task) => nowMs - task.overdueSinceMs! > waitMsOf(task.read));
    for (const task of late) this.#overdue.delete(task);
    return late.map(({ read }) => read);
  }

  /** Removes and returns all reads, and releases their pins. */
  takeAll(): Read[] {
    for (const task of this.#pinned.keys()) this.#unpin(task);
    assert(this.#pinnedBytes === 0, "only pinned reads have unfinished results");
    this.retryOverdue();
    this.#resume(this.#paused);
    this.#resume(this.#cold);
    return [...this.#small.takeAll(), ...this.#long.takeAll()].map(({ read }) => read);
  }

  /**
   * Whether `task` may continue. While unfinished results take too much memory, only the oldest transaction whose connection
   * can take a reply continues.
   */
  hasMemoryFor(task: ReadTask): boolean {
    if (this.#pinnedBytes < slicedBytesMax) return true;
    for (const other of this.#pinned.keys())
      if (other.read.type === "transaction" && !other.source.isBacklogged()) return other === task;
    return true;
  }

  fetched(task: ReadTask): void {
    if (!this.#cold.delete(task)) return;
    this.#lineUp(task);
    this.replica.driver.schedule();
  }

  #lineUp(task: ReadTask): void {
    const { type } = task.read;
    const isSmall = type === "key" || type === "index";
    if (isSmall) this.#smallCount++;
    if (task.source.isOpen) (isSmall ? this.#small : this.#long).add(task);
  }

  get #otherWork(): number {
    return this.#smallCount + this.replica.driver.applier.appliedIndex;
  }

  #resume(tasks: Set<ReadTask>): void {
    for (const task of tasks) this.#lineUp(task);
    tasks.clear();
  }

  #advance(task: ReadTask): number {
    const { memory } = task.read;
    const wasPinned = task.pinnedBytes !== undefined;
    const progress = task.advance();
    const isPinned = task.pinnedBytes !== undefined;
    assert(
      !isPinned || (progress !== "done" && progress !== "overdue"),
      "only a read that goes on holds a pin",
    );
    if (wasPinned || isPinned) this.#notePin(task);
    if (progress === "done") memory?.release();
    else (progress === "cold" ? this.#cold : progress === "overdue" ? this.#overdue : this.#paused).add(task);
    // Other reads may wait for the memory that this one has freed.
    const hasFreed = wasPinned && !isPinned && this.#paused.size > 0;
    if (progress === "paused" || progress === "overdue" || hasFreed) this.replica.driver.schedule();
    return task.answeredBytes;
  }

  /** Releases the pins of reads whose client has left or timed out, even if the disk or the connection hangs. */
  #unpinAbandoned(): void {
    for (const task of this.#pinned.keys()) {
      if (task.source.isOpen && !task.isLate) continue;
      this.#unpin(task);
      if (this.#cold.delete(task)) this.#lineUp(task);
    }
  }

  #unpin(task: ReadTask): void {
    task.unpin();
    this.#notePin(task);
  }

  #notePin(task: ReadTask): void {
    const bytes = task.pinnedBytes;
    this.#pinnedBytes += (bytes ?? 0) - (this.#pinned.get(task) ?? 0);
    if (bytes === undefined) this.#pinned.delete(task);
    else this.#pinned.set(task, bytes);
  }
}
