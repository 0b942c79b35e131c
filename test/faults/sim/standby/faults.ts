import type { Machine, Site } from "./site.ts";
import type { Sites } from "./sites.ts";

const kinds = ["crash", "crash of a site", "cut link", "isolation", "pause", "reset", "slow link"] as const;

/** Causes faults at random moments, and right after the steps of a promotion. Each one ends by itself. */
export class Faults {
  isOn = true;
  readonly #world: Sites;
  readonly #kinds: string[];
  readonly #distanceMs: number;
  #running = 0;

  /** `others` are the servers of a source that is no site. */
  constructor(
    world: Sites,
    readonly others: readonly Pick<Machine, "name" | "process" | "start" | "crash">[] = [],
  ) {
    const { prng } = world;
    this.#world = world;
    this.#kinds = [prng.pick(kinds), ...kinds.filter(() => prng.chance(1, 2))];
    this.#distanceMs = prng.pick([0, 2, 20]);
    for (const site of world.sites)
      this.#betweenSites(site, (from, to) => world.net.clog(from, to, this.#distanceMs));
    world.lineage.changed = (site, step) => this.at(step, site);
  }

  async run(): Promise<void> {
    const world = this.#world;
    const pauseMsMax = world.prng.pick([1500, 4000, 10_000]);
    while (this.isOn) {
      await world.sleep(world.prng.int(100, pauseMsMax));
      this.#cause(world.prng.pick(world.sites));
    }
  }

  at(step: string, site: Site): void {
    const { prng, sites } = this.#world;
    if (!this.isOn || !prng.chance(1, 3)) return;
    this.#world.count(`fault after ${step}`);
    const hit = prng.chance(1, 2) ? site : prng.pick(sites);
    this.#world.beside(
      this.#world.sleep((prng.pick([0, 0, 3, 10, 40]) * prng.int(0, 100)) / 100).then(() => this.#cause(hit)),
    );
  }

  /** Lets the first server of a standby crash at operations of its disk. */
  duringSeed(machine: Machine, crashes = this.#world.prng.int(0, 3)): void {
    if (crashes === 0) return;
    machine.disk.stopAt("", this.#world.prng.int(0, 70), () => {
      if (!this.isOn) return;
      this.#world.count("crash during a seed");
      this.#for(this.#world.prng.int(0, 300), () => machine.start());
      machine.crash();
      this.duringSeed(machine, crashes - 1);
    });
  }

  async end(): Promise<void> {
    this.isOn = false;
    await this.#world.until("the faults end", () => this.#running === 0);
    this.#world.net.healAll();
  }

  #cause(site: Site): void {
    const world = this.#world;
    const { prng, net } = world;
    if (!this.isOn) return;
    const kind = prng.pick(this.#kinds);
    const other = this.others.find(() => prng.chance(1, 3));
    const machine = other ?? ((prng.chance(2, 3) && site.leader) || prng.pick(site.machines));
    const ms = (prng.pick([30, 300, 1500, 5000]) * prng.int(50, 100)) / 100;
    const mode = prng.pick(["hold", "drop", "silent"]);
    world.tell(`fault: ${kind} of ${machine.name} for ${ms} ms (${mode})`);
    world.count(kind);
    if (kind === "pause") machine.process?.pause(ms);
    else if (kind === "reset") this.#betweenSites(site, (from, to) => net.reset(from, to));
    else if (kind === "slow link") {
      this.#betweenSites(site, (from, to) => net.clog(from, to, ms / 4));
      this.#for(ms, () => this.#betweenSites(site, (from, to) => net.clog(from, to, this.#distanceMs)));
    } else if (kind.startsWith("crash")) {
      const hit = kind === "crash" ? [machine] : site.machines;
      for (const each of hit.filter(({ process }) => process !== undefined)) {
        each.crash();
        this.#for(ms, () => each.start());
      }
    } else {
      // An isolated leader may still reach its clients and the other site.
      const far = prng.chance(1, 2) ? site.machines : [...world.machines, ...this.others];
      const each = (change) =>
        kind === "cut link" ? this.#betweenSites(site, change) : world.between([machine], far, change);
      each((from, to) => net.cut(from, to, mode));
      this.#for(ms, () => each((from, to) => net.heal(from, to)));
    }
  }

  #betweenSites(site: Site, change: (from: string, to: string) => void): void {
    const far = this.#world.machines.filter((machine) => machine.site !== site);
    this.#world.between(site.machines, [...far, ...this.others], change);
  }

  #for(ms: number, end: () => void): void {
    this.#running++;
    this.#world.timeline.after(ms, undefined, () => {
      this.#running--;
      end();
    });
  }
}
