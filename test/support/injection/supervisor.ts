/** Answers the stopped system calls of its parent process (launcher.ts), until that and all its children have ended. */
import { closeSync, openSync, readFileSync, readSync, writeSync } from "node:fs";
import { handlersOf } from "./faults.ts";
import { mustCall, numberOf, syscall } from "./linux.ts";

const [receive, send, isValid] = [0xc0502100, 0xc0182101, 0x80082102];
const [pollIn, pollHangUp] = [1, 16];
const [ptraceContinue, ptraceDetach, ptraceSeize, traceExec] = [7, 17, 0x4206, 0x10];
/** Not `process.ppid`, which is another process if the launcher is dead already. */
const target = Number(process.argv[2]);
const handlers = handlersOf(process.env);

function inMemory(thread, transfer, address, bytes) {
  const file = openSync(`/proc/${thread}/mem`, "r+");
  try {
    transfer(file, bytes, 0, bytes.byteLength, address);
    return bytes;
  } finally {
    closeSync(file);
  }
}

class StoppedCall {
  #stoppedMs = performance.now();

  constructor(notice) {
    this.id = notice[0];
    this.thread = Number(BigInt.asUintN(32, notice[1]));
    this.number = Number(BigInt.asUintN(32, notice[2]));
    this.args = Array.from(notice.subarray(4), Number);
  }

  get ageMs() {
    return performance.now() - this.#stoppedMs;
  }

  get threadName() {
    return readFileSync(`/proc/${this.thread}/comm`, "utf8");
  }

  /** Reads where the argument with this index points. */
  read(index, length) {
    return inMemory(this.thread, readSync, this.args[index], Buffer.alloc(length));
  }

  write(index, bytes) {
    if (this.#isWaiting) inMemory(this.thread, writeSync, this.args[index], bytes);
  }

  /** Returns false if the call has to wait on. */
  answer() {
    let result;
    try {
      for (const [name, handle] of handlers) if (numberOf(name) === this.number) result ??= handle(this);
    } catch (error) {
      if (this.#isWaiting) throw error;
    }
    if (result === "wait") return !this.#isWaiting;
    const errorAndFlags = result === undefined ? 1n << 32n : BigInt(result >>> 0);
    syscall("ioctl", listener, send, BigUint64Array.of(this.id, 0n, errorAndFlags));
    return true;
  }

  /** False after a signal has interrupted the call. */
  get #isWaiting() {
    return syscall("ioctl", listener, isValid, BigUint64Array.of(this.id)) === 0;
  }
}

/** A program reads the clock without a system call, unless its auxiliary vector lacks the vDSO. Returns whether that is done. */
function hideVdsoAtExec() {
  const status = new Int32Array(1);
  if (syscall("wait4", target, status, 1) <= 0) return false;
  if (status[0] >> 16 === 0) return syscall("ptrace", ptraceContinue, target, 0, status[0] >> 8) < 0;
  const stack = Number(readFileSync(`/proc/${target}/stat`, "utf8").split(") ")[1].split(" ")[25]);
  const words = inMemory(target, readSync, stack, new BigUint64Array(4096));
  const [vdsoKey, ignoredKey] = [33n, 1n];
  inMemory(target, writeSync, stack + 8 * words.indexOf(vdsoKey, 1), BigUint64Array.of(ignoredKey));
  mustCall("ptrace", ptraceDetach, target);
  return true;
}

/** A test may kill the launcher at any moment. Calls on it then fail, a little before this process gets another parent. */
function fail(error) {
  for (let tries = 0; tries < 100 && process.ppid === target; tries++) Bun.sleepSync(10);
  if (process.ppid === target) console.error(error);
  process.exit(1);
}

function attach(descriptor) {
  try {
    const listener = mustCall("pidfdGetfd", mustCall("pidfdOpen", target), descriptor);
    if (isTracing) mustCall("ptrace", ptraceSeize, target, 0, traceExec);
    writeSync(1, "ready\n");
    return listener;
  } catch (error) {
    fail(error);
  }
}

const { value } = await Bun.stdin.stream().getReader().read();
if (value === undefined) process.exit();
let isTracing = handlers.some(([name]) => name === "clockGettime");
const listener = attach(Number(String(Buffer.from(value))));

for (let calls = []; ; calls = calls.filter((call) => !call.answer())) {
  const poll = Int32Array.of(listener, pollIn);
  syscall("ppoll", poll, 1, calls.length > 0 || isTracing ? BigInt64Array.of(0n, 10_000_000n) : 0);
  if ((poll[1] >> 16) & pollHangUp) process.exit();
  isTracing &&= !hideVdsoAtExec();
  const notice = new BigUint64Array(10);
  if ((poll[1] >> 16) & pollIn && syscall("ioctl", listener, receive, notice) === 0)
    calls.push(new StoppedCall(notice));
}
