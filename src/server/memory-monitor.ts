import type { MemoryObservation } from "../api/conditions.ts";
import type { Limits, Logger, ServerConfig } from "../config/config.ts";
import { resizedLimits } from "../config/memory-defaults.ts";
import type { Env } from "../env/env.ts";
import { roundedSize } from "../lib/text.ts";

/** The use that counts is the lowest of this many measurements, because garbage comes and goes. */
const samplesKept = 10;

/** Follows the memory limit, which changes when Kubernetes resizes a pod in place, and the use of memory. */
export class MemoryMonitor {
  readonly #env: Pick<Env, "memory">;
  readonly #log: Logger;
  readonly #firstLimitBytes: number;
  #limitBytes: number;
  #samples: number[] = [];

  constructor(env: Pick<Env, "memory">, log: Logger) {
    this.#env = env;
    this.#log = log;
    this.#firstLimitBytes = env.memory?.limitBytes() ?? Infinity;
    this.#limitBytes = this.#firstLimitBytes;
  }

  get limitBytes(): number {
    return this.#limitBytes;
  }

  get observed(): MemoryObservation {
    const usedBytes = this.#samples.length < samplesKept ? 0 : Math.min(...this.#samples);
    return { limitBytes: this.#limitBytes, usedBytes };
  }

  /** Returns the limits for the present memory. `config` has those for the memory at the start. */
  limitsOf(config: Pick<ServerConfig, "limits" | "etcd">): Limits {
    return resizedLimits(config, this.#firstLimitBytes, this.#limitBytes);
  }

  /** Call this once a second. Returns whether the limit has changed. */
  measure(): boolean {
    const { memory } = this.#env;
    if (memory === undefined) return false;
    this.#samples = [...this.#samples, memory.usedBytes()].slice(-samplesKept);
    const before = this.#limitBytes;
    this.#limitBytes = memory.limitBytes();
    if (this.#limitBytes === before) return false;
    const change = `from ${roundedSize(before)} to ${roundedSize(this.#limitBytes)}`;
    this.#log("info", `The memory limit has changed ${change}; the default limits follow it`);
    return true;
  }
}
