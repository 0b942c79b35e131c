import { join } from "node:path";
import { temporaryDirectory, track } from "../../support/processes/processes.ts";

const samplesPerSecond = 2000;

export class Samples {
  readonly #directory = temporaryDirectory();
  /** Put these words before the command of a server, so that it lists its functions. It must be compiled ahead of time. */
  readonly wrapper = ["env", "BUN_JSC_useAOTPerfMap=1"];

  constructor() {
    if (Bun.which("perf") === null)
      throw new Error("Cannot profile: perf is not on the PATH; install it (in Debian: linux-perf)");
  }

  /** Returns the stacks of each main thread in the next `seconds`. A stack is a list of names, with the innermost first. */
  take(pids: readonly number[], seconds: number): Promise<string[][][]> {
    return Promise.all(
      pids.map(async (pid) => {
        const path = join(this.#directory, `${pid}.data`);
        const what = ["-e", "cpu-clock", "-F", `${samplesPerSecond}`, "-g", "-t", `${pid}`];
        await perf(["record", ...what, "--no-buildid", "-o", path, "--", "sleep", `${seconds}`]);
        const text = await perf(["script", "-i", path, "-F", "ip,sym"]);
        return text
          .split("\n\n")
          .filter((sample) => sample.trim())
          .map(stackOf);
      }),
    );
  }
}

/** Names the JavaScript functions of a sample, below them the system call or the runtime if it is in one of these. */
function stackOf(sample: string): string[] {
  const frames = sample
    .trim()
    .split("\n")
    .map((line) => line.trim().split(" "));
  const names = frames.map((words) =>
    /\.ts:\d+$/.test(words.at(-1)) ? words.slice(1, -1).join(" ") : undefined,
  );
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
