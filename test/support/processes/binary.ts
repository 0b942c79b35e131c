import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Bytes } from "../../../src/lib/bytes.ts";
import { withFaults } from "../injection/faults.ts";
import { hangMs } from "../wait.ts";
import { track } from "./processes.ts";

/** The binary under test. KVRAFT_BINARY names another one, for example a build with a deliberate fault. */
export const binary = resolve(process.env["KVRAFT_BINARY"] ?? join(import.meta.dir, "../../../dist/kvraft"));
/** The build of the targets that are not compiled ahead of time. */
export const bytecodeBinary = join(import.meta.dir, "../../../dist/bytecode/kvraft");

if (!existsSync(binary)) throw new Error(`Cannot test "${binary}": there is no such file; run make build`);

export interface RunOptions {
  readonly binary?: string;
  readonly stdin?: string | Bytes;
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
  /** After this time the process is killed with -9, and its code is 137. */
  readonly timeoutMs?: number;
}

export interface Outcome {
  readonly stdout: string;
  readonly stderr: string;
  readonly stdoutBytes: Bytes;
  /** The exit status. When a signal ended the process, it is 128 and the signal's number, as in a shell. */
  readonly code: number;
}

/** Returns the environment without the variables that change what the binary does. */
export function cleanEnvironment(extra: Readonly<Record<string, string>> = {}): Record<string, string> {
  const { PATH = "/usr/bin:/bin", TMPDIR } = process.env;
  return { PATH, HOME: "/nonexistent", ...(TMPDIR === undefined ? {} : { TMPDIR }), ...extra };
}

/** Runs the binary to its end. Without `stdin` in the options, stdin is empty. */
export async function kvraft(args: readonly string[], options: RunOptions = {}): Promise<Outcome> {
  const { stdin = "", env = {}, cwd, timeoutMs = hangMs } = options;
  const child = track(
    Bun.spawn(withFaults([options.binary ?? binary, ...args], env), {
      stdin: typeof stdin === "string" ? Buffer.from(stdin) : stdin,
      stdout: "pipe",
      stderr: "pipe",
      env: cleanEnvironment(env),
      ...(cwd === undefined ? {} : { cwd }),
    }),
  );
  const timer = setTimeout(() => child.kill("SIGKILL"), timeoutMs);
  const [stdoutBytes, stderr] = await Promise.all([child.stdout.bytes(), child.stderr.text()]);
  await child.exited;
  clearTimeout(timer);
  const stdout = Buffer.from(stdoutBytes).toString();
  return { stdout, stderr, stdoutBytes, code: codeOf(child) };
}

const signalNumbers: Record<string, number> = { SIGHUP: 1, SIGINT: 2, SIGKILL: 9, SIGTERM: 15, SIGXFSZ: 25 };

/** Returns the exit status of a child that has ended, as a shell shows it. */
export function codeOf(child: {
  readonly exitCode: number | null;
  readonly signalCode: string | number | null;
}): number {
  return child.exitCode ?? 128 + (signalNumbers[String(child.signalCode)] ?? 0);
}
