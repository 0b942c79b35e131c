import { cpSync, existsSync, renameSync } from "node:fs";
import type { Prng } from "../../../src/env/prng.ts";
import { awaitRepaired, damageLog, damageManifest, damageTables, wipe } from "../../e2e/directory-losses.ts";
import { until } from "../../support/wait.ts";
import { namesOf } from "./fault.ts";
import type { Nodes } from "./nodes.ts";
import { sleep } from "./sleep.ts";

const repairMsMax = 150_000;
const restAfterMs = 8_000;
const kinds = ["wipe", "wipe twice", "tables", "log", "MANIFEST", "old volume"] as const;

/** In a cluster with `rejoin`, loses one directory after the other, beside the other faults. No command repairs it. */
export class Losses {
  begun = 0;
  done = 0;
  #lostAtMs = Number.POSITIVE_INFINITY;
  readonly #nodes: Nodes;
  readonly #prng: Prng;
  readonly #tell: (line: string) => void;

  constructor(nodes: Nodes, prng: Prng, tell: (line: string) => void) {
    this.#nodes = nodes;
    this.#prng = prng;
    this.#tell = tell;
  }

  /** A repair needs some seconds with a leader and both other servers. When one takes long, new faults wait for it. */
  get needsRest(): boolean {
    return performance.now() - this.#lostAtMs > restAfterMs;
  }

  async run(signal: AbortSignal): Promise<void> {
    const nodes = this.#nodes;
    while (!signal.aborted) {
      const victim = this.#prng.pick(nodes.members);
      const oldId = (await nodes.cluster.status())[victim].nodeId;
      const kind = this.#prng.pick(kinds);
      if (oldId === undefined || !(await this.#lose(victim, kind))) {
        await sleep(100, signal);
        continue;
      }
      this.begun++;
      this.#lostAtMs = performance.now();
      this.#tell(`lose a directory, ${kind}: ${namesOf([victim])}`);
      await sleep(this.#prng.int(100, 1500), signal);
      if (kind === "wipe twice") await this.#lose(victim, "wipe");
      await this.#awaitReplaced(victim, oldId, kind === "tables");
      this.done++;
      this.#lostAtMs = Number.POSITIVE_INFINITY;
    }
    await awaitRepaired(nodes.cluster, repairMsMax);
  }

  async #lose(victim: number, kind: (typeof kinds)[number]): Promise<boolean> {
    const nodes = this.#nodes;
    const directory = nodes.cluster.dataDir(victim);
    const volume = `${directory}-old`;
    if ((kind === "old volume" && !existsSync(volume)) || !nodes.take([victim])) return false;
    await nodes.kill(victim);
    if (kind === "wipe twice") {
      wipe(volume);
      cpSync(directory, volume, { recursive: true });
    }
    if (kind === "tables") damageTables(directory);
    else if (kind === "log") damageLog(directory);
    else if (kind === "MANIFEST") damageManifest(directory);
    else wipe(directory);
    if (kind === "old volume") renameSync(volume, directory);
    nodes.start(victim);
    nodes.giveBack([victim]);
    return true;
  }

  /** Waits until a leader has applied the removal of the old member. A node without tables has suffered nothing. */
  async #awaitReplaced(victim: number, oldId: string, mayBeSound: boolean): Promise<void> {
    const { cluster } = this.#nodes;
    const isReplaced = async () => {
      const own = (await cluster.status())[victim];
      if (own.memberCount !== cluster.ports.length || (own.problems ?? own.behind) !== undefined)
        return false;
      return own.nodeId !== oldId || (mayBeSound && (own.scrubs ?? 0) > 0);
    };
    await until(`${oldId} is replaced`, isReplaced, repairMsMax, () => cluster.logOf(victim).slice(-3000));
  }
}
