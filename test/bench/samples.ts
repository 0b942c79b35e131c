/**
 * Samples the stacks of servers with Linux's `perf`, by processor time. JavaScriptCore's own sampler goes by the real clock:
 * it would count the time in which a server is preempted, mostly by the receiver of a write.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryFolder, track } from "../e2e/processes.ts";

/** The machine code of one compiled function. */
interface Code {
  readonly start: number;
  readonly end: number;
  readonly name: string;
}

const samplesPerSecond = 2000;

export class Samples {
  readonly #folder = temporaryFolder();
  /**
   * Put these words before the command of a server, so that it lists the functions that it compiles. They replace the binary
   * by the sources, because functions from the binary's bytecode have no names in that list.
   */
  readonly wrapper = [
    ...["env", "BUN_JSC_useJITDump=1", `BUN_JSC_jitDumpDirectory=${this.#folder}`],
    ...[
      "sh",
      "-c",
      'main=$1; shift 2; exec "$0" "$main" "$@"',
      process.execPath,
      join(import.meta.dir, "../../src/main.ts"),
    ],
  ];

  constructor() {
    if (Bun.which("perf") === null)
      throw new Error("Cannot profile: perf is not on the PATH; install it (in Debian: linux-perf)");
  }

  /** Returns the stacks of each main thread in the next `seconds`. A stack is a list of names, with the innermost first. */
  take(pids: readonly number[], seconds: number): Promise<string[][][]> {
    return Promise.all(
      pids.map(async (pid) => {
        const path = join(this.#folder, `${pid}.data`);
        const what = ["-e", "cpu-clock", "-F", `${samplesPerSecond}`, "-g", "-t", `${pid}`];
        await perf(["record", ...what, "--no-buildid", "-o", path, "--", "sleep", `${seconds}`]);
        const text = await perf(["script", "-i", path, "-F", "ip,sym"]);
        const codes = this.#codesOf(pid);
        return text
          .split("\n\n")
          .filter((sample) => sample.trim())
          .map((sample) => stackOf(sample, codes));
      }),
    );
  }

  /** Reads the records JIT_CODE_LOAD of Linux's jitdump format. The newest code is first, because addresses are reused. */
  #codesOf(pid: number): Code[] {
    const file = readdirSync(this.#folder).find((name) => name.endsWith(`-${pid}.dump`))!;
    const dump = readFileSync(join(this.#folder, file));
    const codes: Code[] = [];
    for (let at = dump.readUInt32LE(8); at + 56 < dump.length; at += dump.readUInt32LE(at + 4)) {
      if (dump.readUInt32LE(at) !== 0) continue;
      const [start, size] = [32, 40].map((offset) => Number(dump.readBigUInt64LE(at + offset)));
      const label = dump.toString("utf8", at + 56, dump.indexOf(0, at + 56));
      // Other code, such as thunks and inline caches, counts for the function that calls it.
      const name = /^JSC-(?:Baseline|DFG|FTL): (.*)#/.exec(label)?.[1];
      if (name !== undefined) codes.push({ start, end: start + size, name: name || "(anonymous)" });
    }
    return codes.reverse();
  }
}

/** Names the JavaScript functions of a sample, below them the system call or the runtime if it is in one of these. */
function stackOf(sample: string, codes: readonly Code[]): string[] {
  const frames = sample
    .trim()
    .split("\n")
    .map((line) => line.trim().split(" "));
  const names = frames.map(([digits]) => {
    const address = Number.parseInt(digits, 16);
    return codes.find(({ start, end }) => start <= address && address < end)?.name;
  });
  const functions = names.filter((name) => name !== undefined);
  if (names[0] !== undefined) return functions;
  const call = /__(?:x64|arm64)_sys_(\w+)/.exec(sample)?.[1];
  return [call ? `kernel:${call}` : frames[0][0].startsWith("ffff") ? "kernel" : "runtime", ...functions];
}

async function perf(args: readonly string[]): Promise<string> {
  const child = track(Bun.spawn(["perf", ...args], { stdout: "pipe", stderr: "pipe" }));
  const [text, problem] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  if ((await child.exited) !== 0) throw new Error(`Cannot profile: perf ${args[0]} has failed: ${problem}`);
  return text;
}
