/** Installs a filter that stops some system calls for supervisor.ts, and becomes the program. See seccomp_unotify(2). */
import { join } from "node:path";
import { handlersOf } from "./faults.ts";
import { ifAnyBit, ifEqual, installFilter, instruction, load, verdicts } from "./filter.ts";
import { numberOf, syscall } from "./linux.ts";

/** These calls are frequent, and matter only with CLOCK_REALTIME. */
const conditions = {
  clockGettime: [load(16), instruction(ifEqual, 0, 1)],
  futex: [load(24), instruction(ifAnyBit, 256, 1)],
};
const rules = handlersOf(process.env).flatMap(([name]) => {
  const body = [...(conditions[name] ?? []), verdicts.notify];
  return numberOf(name) === undefined
    ? []
    : [load(0), instruction(ifEqual, numberOf(name), body.length), ...body];
});

const script = join(import.meta.dir, "supervisor.ts");
// It starts first, because a later child would inherit the filter.
const supervisor = Bun.spawn([process.execPath, "--smol", script, `${process.pid}`], {
  stdio: ["pipe", "pipe", "inherit"],
  detached: true,
});
const [setPtracer, newListener] = [0x59616d61, 8];
syscall("prctl", setPtracer, supervisor.pid);
const answer = supervisor.stdout.getReader().read();
supervisor.stdin.write(`${installFilter(rules, newListener)}\n`);
supervisor.stdin.flush();
if ((await answer).done) process.exit(1);
const command = process.argv.slice(2);
process.execve(Bun.which(command[0]), command, process.env);
