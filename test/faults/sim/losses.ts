import type { Bytes } from "../../../src/lib/bytes.ts";
import { rot } from "./bit-rot.ts";
import type { Target } from "./plan.ts";
import type { SimMachine } from "./sim-machine.ts";
import type { SimNet } from "./sim-net.ts";
import type { Timeline } from "./timeline.ts";
import type { Trace } from "./trace.ts";

export const lossKinds = [
  "wipe",
  "rot",
  "old-copy",
  "wipe-while-rejoining",
  "wipe-beside-partition",
  "wipe-majority",
  "wipe-all",
  "two-rots",
  "crash-while-setting-aside",
  /** The volume of a wiped machine comes back, before or after its replacement. */
  "old-volume",
  /** An empty server with the name of a member starts at another address, while that member runs. */
  "twin",
] as const;
export type LossKind = (typeof lossKinds)[number];

/** Something that happens to a data directory, in a world with `rejoin`. */
export interface Loss {
  readonly atMs: number;
  readonly kind: LossKind;
  readonly target: Target;
  readonly chance: number;
  readonly downMs: number;
}

export interface LossWorld {
  readonly timeline: Timeline;
  readonly net: SimNet;
  readonly trace: Trace;
  /** The founders. */
  readonly machines: readonly SimMachine[];
  /** Whether a majority with all data would remain without these machines' data. */
  mayLose(machines: readonly SimMachine[]): boolean;
  idOf(machine: SimMachine): string | undefined;
  /** Called when the disk of the node `id` is back, as it was at its loss. */
  returned(machine: SimMachine, id: string): void;
  startTwin(of: SimMachine): void;
}

/** Makes each loss happen at its time, unless it would destroy more than its kind means to. */
export class Losses {
  /** The kinds that have happened. */
  readonly done = new Set<LossKind>();
  /** A majority of the directories is gone for good. */
  isHopeless = false;
  readonly #world: LossWorld;
  #isOver = false;

  constructor(world: LossWorld, losses: readonly Loss[]) {
    this.#world = world;
    for (const loss of losses)
      this.#later(loss.atMs, () => {
        world.trace.add(`── ${loss.kind}`);
        if (this.begin(loss)) this.done.add(loss.kind);
      });
  }

  end(): void {
    this.#isOver = true;
  }

  /** Returns whether the loss has happened. */
  begin(loss: Loss): boolean {
    const { machines, net, idOf, mayLose } = this.#world;
    const { kind, target, chance, downMs } = loss;
    const place = target === "leader" ? machines.findIndex(({ isLeader }) => isLeader) : target;
    const [machine, next, ...rest] = machines.map((_, at) => machines.at((place + at) % machines.length)!);
    switch (kind) {
      case "wipe":
        return this.#wipe(machine, downMs);
      case "rot":
        return mayLose([machine]) && this.#rot(machine, loss);
      case "wipe-while-rejoining":
        this.#later(downMs + 300 + (chance % 1500), () => this.#wipe(machine, downMs));
        return this.#wipe(machine, downMs);
      case "wipe-beside-partition":
        for (const { name } of [machine, ...rest]) {
          net.cut(name, next.name, "drop");
          net.cut(next.name, name, "drop");
          this.#later(2000, () => [net.heal(name, next.name), net.heal(next.name, name)]);
        }
        return this.#wipe(machine, downMs);
      case "wipe-majority":
      case "wipe-all":
        this.isHopeless = true;
        for (const each of [machine, next, ...rest].slice(
          0,
          kind === "wipe-all" ? 9 : machines.length / 2 + 1,
        ))
          this.#down(each, downMs, () => each.wipe());
        return true;
      case "two-rots":
        // The logs of both stay sound, so both go on voting.
        return mayLose([machine]) && [machine, next].every((each) => this.#rot(each, loss, /store\/\d/));
      case "crash-while-setting-aside":
        machine.disk.stopAt(chance % 2 === 0 ? "set-aside" : "rejoin", (chance >> 1) % 12, () => {
          if (this.#isOver) return;
          this.done.add(kind);
          this.#down(machine, downMs, () => machine.cutPower(chance % 3 === 0 ? "lost" : "torn", true));
        });
        if (mayLose([machine])) this.#rot(machine, loss);
        return false;
      case "old-copy": {
        const copy = filesOf(machine);
        this.#later(400, () => this.#down(machine, downMs, () => machine.setBack(copy)));
        return true;
      }
      case "old-volume":
        return this.#loseForNow(machine, loss);
      case "twin":
        if (idOf(machine) !== undefined) this.#world.startTwin(machine);
        return true;
    }
  }

  #wipe(machine: SimMachine, downMs: number): boolean {
    if (!this.#world.mayLose([machine])) return false;
    this.#down(machine, downMs, () => machine.wipe());
    return true;
  }

  #loseForNow(machine: SimMachine, { chance, downMs }: Loss): boolean {
    const { idOf, mayLose, returned } = this.#world;
    const id = idOf(machine);
    if (id === undefined || machine.isDamaged || !mayLose([machine])) return false;
    machine.kill();
    const volume = filesOf(machine);
    this.#wipe(machine, downMs);
    this.#later(downMs + (chance % 4000), () => {
      if (!this.#wipe(machine, downMs)) return;
      machine.disk.load(volume);
      returned(machine, id);
    });
    return true;
  }

  /** Without `only`, the machine is often restarted, so that the start finds the corruption instead of the scrub. */
  #rot(machine: SimMachine, { chance, downMs }: Loss, only?: RegExp): boolean {
    const place = rot(machine.disk, chance, only);
    if (place === undefined) return false;
    this.#world.trace.add(`${machine.name} has a bit flipped: ${place}`);
    machine.isDamaged = true;
    if (only === undefined && chance % 3 === 0) this.#down(machine, downMs, () => machine.kill());
    return true;
  }

  #down(machine: SimMachine, forMs: number, end: () => void): void {
    end();
    this.#world.timeline.after(forMs, undefined, () => machine.start());
  }

  #later(ms: number, run: () => void): void {
    this.#world.timeline.after(ms, undefined, () => {
      if (!this.#isOver) run();
    });
  }
}

export function filesOf(machine: SimMachine): ReadonlyMap<string, Bytes> {
  return new Map([...machine.disk.files()].map(([path, bytes]) => [path, bytes.slice()]));
}
