import type { Disk } from "./disk.ts";
import type { Tables } from "./tables.ts";

/** The system services available in a worker thread. Unlike the main thread, a worker may block on disk I/O. */
export interface WorkerEnv {
  readonly disk: Disk;
  readonly tables: Tables;
  /** Returns the milliseconds since some moment in the past. This time never jumps back. */
  monotonicMs(): number;
}

/** The service that runs in a worker. It receives messages, and works in slices of a few milliseconds between them. */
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
   * Starts a worker. `receive` gets each message of the worker, in a separate turn of the event loop or during
   * `wait`.
   */
  start(receive: (message: unknown) => void): WorkerThread;
}

export interface WorkerThread {
  /**
   * How many calls of `WorkerService.work` have finished, each normally a few ms long. If this stops growing while the
   * worker has work, the thread or its disk hangs.
   */
  readonly slices: number;
  /** Sends a message. Plain data is copied, and a SharedArrayBuffer is shared. */
  post(message: unknown): void;
  /**
   * Blocks the event loop until a message from the worker has been passed to `receive`, or `ms` milliseconds have passed.
   */
  wait(ms: number): void;
  /**
   * Ends the worker after it has received all messages, even if it still has work. No message of the worker is
   * received afterwards.
   *
   * Waits for at most `msMax` milliseconds; the default is enough for a slow disk. Returns false when the worker did
   * not end in this time, because its disk hangs. Then the worker may still write.
   */
  end(msMax?: number): boolean;
}
