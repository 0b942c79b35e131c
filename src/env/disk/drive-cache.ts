/**
 * On macOS, `fsync`, `fdatasync` and O_DSYNC only hand the data to the drive, which may keep it in a volatile cache. So
 * each sync that makes something durable is followed by a flush of that cache: fcntl(F_FULLFSYNC), which Bun does not offer.
 * Linux flushes the cache as part of the sync, so there these functions do nothing, and load no module.
 */
import { constants } from "node:os";
import type { Worker } from "node:worker_threads";

const isNeeded = process.platform === "darwin";

/** Flushes the cache of the drive that holds a file or a directory. Throws as `fs.fsyncSync` does. */
export function flushDriveCache(descriptor: number): void {
  if (!isNeeded) return;
  fullSync ??= process.getBuiltinModule("node:vm").runInThisContext(fullSyncSource) as FullSync;
  const error = errorOf(fullSync(descriptor));
  if (error !== null) throw error;
}

type Done = (error: Error | null) => void;

/** Like `flushDriveCache`, but does not block the event loop. The descriptor must stay open until `done` runs. */
export function beginFlushDriveCache(descriptor: number, done: Done): void {
  if (!isNeeded) return done(null);
  thread ??= new FlushThread();
  thread.flush(descriptor, done);
}

type FullSync = (descriptor: number) => number;

let fullSync: FullSync | undefined;
let thread: FlushThread | undefined;

/**
 * The source of a function that flushes, and returns 0 or an errno. It is text, because the thread runs it too, and a
 * compiled binary keeps no source of its functions. fcntl is variadic, which bun:ffi cannot express on arm64, but
 * F_FULLFSYNC (51) takes no third argument. The library has its full path, because dyld looks for a bare name in the
 * working directory, too.
 */
const fullSyncSource = `(() => {
  const { dlopen, read } = process.getBuiltinModule("bun:ffi");
  const { symbols } = dlopen("/usr/lib/libSystem.B.dylib", {
    fcntl: { args: ["i32", "i32"], returns: "i32" },
    __error: { args: [], returns: "ptr" },
  });
  const errorAt = symbols.__error();
  return (descriptor) => {
    while (symbols.fcntl(descriptor, 51) === -1) {
      const errno = read.i32(errorAt);
      if (errno !== ${constants.errno.EINTR}) return errno;
    }
    return 0;
  };
})()`;

/** File systems without a drive of their own, such as SMB, refuse the flush. The sync is all that they offer. */
const unsupported: readonly number[] = [
  constants.errno.ENOTSUP,
  constants.errno.ENOTTY,
  constants.errno.EINVAL,
];

function errorOf(errno: number): Error | null {
  if (errno === 0 || unsupported.includes(errno)) return null;
  const code = process.getBuiltinModule("node:util").getSystemErrorName(-errno);
  return Object.assign(new Error(`${code}: the drive has not flushed its cache, fcntl`), { code });
}

/** Flushes in the order of the calls. The thread keeps the process alive only while a flush is under way. */
class FlushThread {
  readonly #waiting: Done[] = [];
  readonly #worker: Worker;

  constructor() {
    const source = `const { parentPort } = process.getBuiltinModule("node:worker_threads");
      const fullSync = ${fullSyncSource};
      parentPort.on("message", (descriptor) => parentPort.postMessage(fullSync(descriptor)));`;
    const threads = process.getBuiltinModule("node:worker_threads");
    this.#worker = new threads.Worker(source, { eval: true });
    this.#worker.on("message", (errno: number) => {
      const done = this.#waiting.shift()!;
      if (this.#waiting.length === 0) this.#worker.unref();
      done(errorOf(errno));
    });
    this.#worker.on("error", (error: Error) => {
      thread = undefined;
      for (const done of this.#waiting.splice(0)) done(error);
    });
  }

  flush(descriptor: number, done: Done): void {
    this.#waiting.push(done);
    this.#worker.ref();
    this.#worker.postMessage(descriptor);
  }
}
