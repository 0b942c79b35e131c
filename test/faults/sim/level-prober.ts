import type { Prng } from "../../../src/env/prng.ts";
import { ByteReader } from "../../../src/lib/codec.ts";
import type { ClientEnd } from "../../../src/rpc/client-end.ts";
import { method } from "../../../src/rpc/method.ts";
import { encodeRequestHead } from "../../../src/rpc/request.ts";
import { encodeCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import { type Status, statusOf } from "../../../src/wire/result-status.ts";
import { SimProcess } from "./sim-process.ts";
import type { Timeline } from "./timeline.ts";

/** Milliseconds between two tries, and for one of them. */
const tryEveryMs = 200;
const tryMsMax = 500;

/**
 * A client of a later version. It sends the command `test` to one address after the other, from the start to the end of the
 * run. So it soon reaches the leader, however many of the addresses nobody uses.
 */
export class LevelProber {
  /** How often the command was refused because of the level, and how often it was carried out. */
  refused = 0;
  done = 0;
  readonly #process: SimProcess;
  readonly #ends: readonly ClientEnd[];
  /** The place in `#ends` of the next try. */
  #next: number;
  readonly #tryMs: number;
  /** The pause after a command that may be in the log. Slow disks need a longer one, or the nodes are never equal. */
  readonly #restMs: number;

  constructor(
    timeline: Timeline,
    connect: (process: SimProcess) => readonly ClientEnd[],
    prng: Prng,
    slownessMs: number,
  ) {
    this.#tryMs = tryMsMax + slownessMs;
    this.#restMs = tryEveryMs + 3 * slownessMs;
    this.#process = new SimProcess(timeline, { name: "prober" });
    this.#ends = connect(this.#process);
    this.#next = prng.int(0, this.#ends.length - 1);
    timeline.after(0, this.#process, () => void this.#run());
  }

  async #run(): Promise<void> {
    for (;;) {
      const status = await this.#try(this.#ends[this.#next]!);
      this.#next = (this.#next + 1) % this.#ends.length;
      if (status === "ErrLevel") this.refused++;
      else if (status === "OK") this.done++;
      const pauseMs = status === "OK" || status === "CommitTimeout" ? this.#restMs : tryEveryMs;
      await new Promise<void>((resolve) => this.#process.after(pauseMs, resolve));
    }
  }

  async #try(end: ClientEnd): Promise<Status | undefined> {
    const result = await end.call(
      method.propose,
      (body) => {
        encodeRequestHead(body, this.#tryMs);
        encodeCommand(body, { type: "test", timeMs: 0, session: undefined, ...nobody });
      },
      this.#tryMs,
    );
    if (result.ok) return statusOf(new ByteReader(result.body).u8());
    return result.reason === "deadline" && result.wasSent ? "CommitTimeout" : undefined;
  }
}
