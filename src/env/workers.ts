import type { Disk } from "./disk/disk.ts";
import type { Tables } from "./tables/tables.ts";

/** The system services available in a worker thread. Unlike the main thread, a worker may block on disk I/O. */
export interface WorkerEnv {
  readonly disk: Disk;
  readonly tables: Tables;
  /** Returns the milliseconds since some moment in the past. This time never jumps back. */
  monotonicMs(): number;
  /** Blocks this thread. */
  sleep(ms: number): void;
}

/** The code that runs in a worker thread. It alternates between handling messages and working for a few milliseconds. */
export interface WorkerService {
  receive(message: unknown): void;
  /**
   * Works for a few milliseconds (one slice). Returns what the worker does next:
   *
   * - "busy": it calls `work` again at once.
   * - "gentle": the rest of the work is not urgent. The worker pauses for a moment and then calls `work` again.
   * - "idle": there is nothing to do before the next message.
   */
  work(): WorkerPace;
  /** Stops the work and releases all resources. No other call follows. */
  end(): void;
}

export type WorkerPace = "idle" | "busy" | "gentle";

export type MakeWorkerService = (env: WorkerEnv, send: (message: unknown) => void) => WorkerService;

/** Starts background threads. Every thread runs the same kind of WorkerService. */
export interface Workers {
  /**
   * Starts a worker. `receive` gets each message of the worker, in a separate iteration of the event loop or during
   * `wait`.
   */
  start(receive: (message: unknown) => void): WorkerThread;
}

export interface WorkerThread {
  /**
   * The number of finished calls of `WorkerService.work`. A call normally takes a few ms. If the number stops growing while
   * the worker has work, the thread or its disk hangs.
   */
  readonly slices: number;
  /** Sends a message. Plain data is copied, and a SharedArrayBuffer is shared. */
  post(message: unknown): void;
  /**
   * Blocks the event loop until a message from the worker has been passed to `receive`, or `ms` milliseconds have passed.
   */
  wait(ms: number): void;
  /**
   * Stops the worker once it has received all posted messages, even if it has work left. `receive` is not called afterwards.
   *
   * Blocks for at most `msMax` ms; the default allows for a slow disk. Returns false on timeout, for example if the disk
   * hangs. A worker that timed out is still running and may still write to files.
   */
  end(msMax?: number): boolean;
}
