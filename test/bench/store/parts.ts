/** Runs the parts of the store's benchmark, and measures them from another process. */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Subprocess } from "bun";
import type { PartOptions } from "./child.ts";
import { directoryBytes } from "./files.ts";
import { Heartbeat, nowMs, type Span, type Stops } from "./heartbeat.ts";

const sampleEveryMs = 50;
/** The timeout of a part: more than the time for ten million keys on a slow disk. */
const partMinutesMax = 60;

/** Figures that another process has measured while a part ran. */
export class Watch {
  readonly #idle = new Heartbeat();
  readonly #samples: { readonly ms: number; readonly bytes: number }[] = [];
  readonly #timer: ReturnType<typeof setInterval>;

  constructor(directory: string) {
    this.#idle.start();
    this.#timer = setInterval(
      () => this.#samples.push({ ms: nowMs(), bytes: directoryBytes(directory) }),
      sampleEveryMs,
    );
  }

  end(): void {
    this.#idle.stop();
    clearInterval(this.#timer);
  }

  /** The largest size of the directory after a point in time. */
  peakBytes(fromMs: number): number {
    return this.#samples.reduce((most, { ms, bytes }) => (ms >= fromMs ? Math.max(most, bytes) : most), 0);
  }

  /** The pauses of a process that only looks at the clock, and at the directory at some times. */
  idleStops(spans: readonly Span[]): Stops {
    return this.#idle.stopsIn(spans);
  }
}

/** Processes and directories that are removed at the end of the benchmark, also when it is interrupted. */
export class Parts {
  readonly directory = mkdtempSync(join(process.env["BENCH_DIR"] ?? tmpdir(), "kvraft-bench-store-"));
  readonly #running = new Set<Subprocess>();
  #isEnded = false;

  constructor() {
    for (const signal of ["SIGINT", "SIGTERM"] as const)
      process.once(signal, () => {
        this.end();
        process.exit(1);
      });
  }

  /** Starts a part in a directory that stays for the next part. */
  async run<Figures>(
    name: string,
    options: Omit<PartOptions, "directory">,
    place = name,
  ): Promise<{ figures: Figures; watch: Watch }> {
    const directory = join(this.directory, place);
    mkdirSync(directory, { recursive: true });
    const program = new URL(`${name}.ts`, import.meta.url).pathname;
    const watch = new Watch(directory);
    const profile = process.env["PROFILE"];
    const child = Bun.spawn(
      [
        process.execPath,
        ...(profile === undefined ? [] : ["--cpu-prof", `--cpu-prof-dir=${profile}`]),
        program,
        JSON.stringify({ ...options, directory }),
      ],
      { stdin: "ignore", stdout: "pipe", stderr: "inherit", timeout: partMinutesMax * 60_000 },
    );
    this.#running.add(child);
    const text = await new Response(child.stdout).text();
    const code = await child.exited;
    this.#running.delete(child);
    watch.end();
    if (code !== 0) throw new Error(`The part "${name}" of the benchmark has failed (exit code ${code})`);
    return { figures: JSON.parse(text), watch };
  }

  remove(place: string): void {
    rmSync(join(this.directory, place), { recursive: true, force: true });
  }

  end(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    for (const child of this.#running) child.kill("SIGKILL");
    rmSync(this.directory, { recursive: true, force: true });
  }
}
