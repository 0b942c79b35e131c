import type { ServerConfig } from "../config/config.ts";
import type { Env } from "../env/env.ts";

/** From this feature level on, members know the message LogFull, which has no body. */
export const logFullLevel = 6;
const tellEveryMs = 200;
/** A message counts for this long, so a member that has left or got room takes nothing back. */
const validMs = 2_000;

/**
 * Keeps the log of a retired member from filling its disk. That member applies nothing, so it can drop no entry. Nor can
 * it refuse entries: the repair of another member may need its acknowledgements. So it asks the others to refuse writes.
 */
export class RetiredLogs {
  readonly #env: Env;
  readonly #config: ServerConfig;
  #freeBytes = Number.POSITIVE_INFINITY;
  #isMeasuring = false;
  #lookedAtMs = Number.NEGATIVE_INFINITY;
  #heard: { readonly member: string; readonly untilMs: number } | undefined;

  constructor(env: Env, config: ServerConfig) {
    this.#env = env;
    this.#config = config;
  }

  /** Why writes that need space are refused for the sake of another member, or "". */
  get problem(): string {
    if (this.#heard === undefined || this.#env.clock.monotonicMs() >= this.#heard.untilMs) return "";
    return (
      `The damaged member ${this.#heard.member} has no room for more log while it waits for its repair; bring all ` +
      "other members back, or give it more disk space or quota"
    );
  }

  heardFrom(member: string): void {
    this.#heard = { member, untilMs: this.#env.clock.monotonicMs() + validMs };
  }

  /**
   * Whether this retired node must send LogFull now: it is over its quota, or the entries that it cannot drop have taken
   * half of the room on its disk. The other half is for writes under way, deletes, renewals and changes of the members.
   */
  mustTell(keptBytes: number, usedBytes: number): boolean {
    const nowMs = this.#env.clock.monotonicMs();
    if (nowMs - this.#lookedAtMs < tellEveryMs) return false;
    this.#lookedAtMs = nowMs;
    this.#measure();
    const { quotaBytes } = this.#config.limits;
    return keptBytes > this.#freeBytes || (quotaBytes > 0 && usedBytes > quotaBytes);
  }

  #measure(): void {
    if (this.#isMeasuring) return;
    this.#isMeasuring = true;
    this.#env.measureFreeDiskBytes?.(this.#config.dataDir, (bytes) => {
      this.#isMeasuring = false;
      this.#freeBytes = bytes ?? Number.POSITIVE_INFINITY;
    });
  }
}
