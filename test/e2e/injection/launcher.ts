/** Installs a filter that stops some system calls for supervisor.ts, and becomes the program. See seccomp_unotify(2). */
import { ptr } from "bun:ffi";
import { join } from "node:path";
import { handlersOf } from "./faults.ts";
import { mustCall, numberOf, syscall } from "./linux.ts";

const instruction = (code, value, skipIfFalse = 0) => [code | (skipIfFalse << 24), value];
const load = (offset) => instruction(0x20, offset);
const [notify, allow] = [instruction(6, 0x7fc00000), instruction(6, 0x7fff0000)];
const [ifEqual, ifAnyBit] = [0x15, 0x45];
/** These calls are frequent, and matter only with CLOCK_REALTIME. */
const conditions = {
  clockGettime: [load(16), instruction(ifEqual, 0, 1)],
  futex: [load(24), instruction(ifAnyBit, 256, 1)],
};
const rules = handlersOf(process.env).flatMap(([name]) => {
  const body = [...(conditions[name] ?? []), notify];
  return numberOf(name) === undefined
    ? []
    : [load(0), instruction(ifEqual, numberOf(name), body.length), ...body];
});
const filter = Uint32Array.from([...rules, allow].flat());

const script = join(import.meta.dir, "supervisor.ts");
// It starts first, because a later child would inherit the filter.
const supervisor = Bun.spawn([process.execPath, "--smol", script, `${process.pid}`], {
  stdio: ["pipe", "pipe", "inherit"],
  detached: true,
});
const [setPtracer, setNoNewPrivileges, setFilter, newListener] = [0x59616d61, 38, 1, 8];
syscall("prctl", setPtracer, supervisor.pid);
mustCall("prctl", setNoNewPrivileges, 1);
const answer = supervisor.stdout.getReader().read();
const program = BigUint64Array.of(BigInt(filter.length / 2), BigInt(ptr(filter)));
supervisor.stdin.write(`${mustCall("seccomp", setFilter, newListener, program)}\n`);
supervisor.stdin.flush();
if ((await answer).done) process.exit(1);
const command = process.argv.slice(2);
process.execve(Bun.which(command[0]), command, process.env);
