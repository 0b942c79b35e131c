/**
 * Faults that tests inject into the system calls of a real program. Each has a variable of the environment, whose value
 * is given to its function here.
 *
 * A handler gets a stopped call (see supervisor.ts). It returns "wait" to be asked again soon, a number as the call's result,
 * or nothing to let the kernel run the call.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const slowMs = 400;
const tryAgain = -11;
const isWorker = (call) => call.threadName.startsWith("Worker");
const isPool = (call) => call.threadName.startsWith("Bun Pool");

const faults = {
  /**
   * While the directory has the file `store`, the syncs of the store's worker hang. With `log`, the durable writes of the log
   * do. With `names`, the worker cannot rename or remove files. `store-held` and so on appear when a call hangs.
   * With `loop`, the syncs on the event loop hang.
   */
  KVRAFT_TEST_HANGS(directory) {
    const hang = (name, isMeant) => (call) => {
      if (!existsSync(join(directory, name)) || !isMeant(call)) return;
      writeFileSync(join(directory, `${name}-held`), "");
      return "wait";
    };
    const [store, names] = [hang("store", isWorker), hang("names", isWorker)];
    const loop = hang("loop", (call) => !isWorker(call) && !isPool(call));
    const sync = (call) => store(call) ?? loop(call);
    return {
      pwrite: hang("log", isPool),
      fsync: sync,
      fdatasync: sync,
      rename: names,
      renameat: names,
      unlink: names,
      unlinkat: names,
    };
  },

  /** While the file exists, each durable write, and each sync outside of the store's worker, takes longer. */
  KVRAFT_TEST_SLOW(path) {
    const delay = (isMeant) => (call) =>
      call.ageMs < slowMs && existsSync(path) && isMeant(call) ? "wait" : undefined;
    const sync = delay((call) => !isWorker(call));
    return { pwrite: delay(isPool), fsync: sync, fdatasync: sync };
  },

  /** The JSON file maps ports to the ports of proxies. All members dial the same addresses, so only this tells them apart. */
  KVRAFT_TEST_ROUTES: (path) => ({
    connect(call) {
      const address = call.read(1, 4);
      const port = JSON.parse(readFileSync(path, "utf8"))[address.readUInt16BE(2)];
      if (port === undefined || ![2, 10].includes(address.readUInt16LE(0))) return;
      address.writeUInt16BE(port, 2);
      call.write(1, address);
    },
  }),

  /** The file has the ms by which the wall clock is ahead. */
  KVRAFT_TEST_CLOCK(path) {
    const timespec = (ms) =>
      BigInt64Array.of(BigInt(Math.floor(ms / 1000)), BigInt(Math.floor((ms % 1000) * 1e6)));
    const aheadMsOfThread = new Map();
    return {
      clockGettime(call) {
        aheadMsOfThread.set(call.thread, Number(readFileSync(path, "utf8")));
        call.write(1, timespec(Date.now() + aheadMsOfThread.get(call.thread)));
        return 0;
      },
      // The kernel compares a deadline with the right time.
      futex(call) {
        if (call.args[3] === 0 || !aheadMsOfThread.has(call.thread)) return;
        const given = call.read(3, 16);
        const ms = Number(given.readBigInt64LE(0)) * 1000 + Number(given.readBigInt64LE(8)) / 1e6;
        call.write(3, timespec(Math.max(0, ms - aheadMsOfThread.get(call.thread))));
        aheadMsOfThread.delete(call.thread);
      },
    };
  },

  /** Each hard link fails with this error number. */
  KVRAFT_TEST_NO_LINKS: (number) => ({ link: () => -Number(number), linkat: () => -Number(number) }),

  /** Each allocation of blocks fails with this error number. */
  KVRAFT_TEST_NO_ALLOCATION: (number) => ({ fallocate: () => -Number(number) }),

  /** Each lock of a file fails with ENOLCK, as on NFS without its lock daemon. */
  KVRAFT_TEST_NO_LOCKS() {
    const [setLock, noLocks] = [6, -37];
    return { fcntl: (call) => (call.args[1] === setLock ? noLocks : undefined) };
  },

  /** While the file exists, no thread can be started. */
  KVRAFT_TEST_NO_THREADS(path) {
    const refuse = () => (existsSync(path) ? tryAgain : undefined);
    return { clone: refuse, clone3: refuse };
  },
};

/** Returns pairs of a system call's name and its handler. */
export function handlersOf(environment) {
  return Object.entries(faults).flatMap(([name, make]) =>
    environment[name] ? Object.entries(make(environment[name])) : [],
  );
}

/** Returns the command that runs `command` with the faults that its environment asks for. The process id stays the same. */
export function withFaults(command, environment) {
  if (handlersOf(environment).length === 0) return command;
  return [process.execPath, join(import.meta.dir, "launcher.ts"), ...command];
}
