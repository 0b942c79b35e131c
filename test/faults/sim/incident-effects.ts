import { unreachable } from "../../../src/lib/assert.ts";
import type { Incident, IncidentKind } from "./plan.ts";
import type { SimMachine } from "./sim-machine.ts";
import type { SimNet } from "./sim-net.ts";

/** How many incidents of a kind began, and how many of them had an effect. */
export interface Effect {
  begun: number;
  met: number;
}

export interface EffectWorld {
  readonly net: SimNet;
  readonly machines: readonly SimMachine[];
  /** How often the operator made the change that this kind of incident requests. */
  done(kind: IncidentKind): number;
  /** How many copies of directories were started. */
  copies(): number;
  /** How many foreign clusters were started. */
  foreigners(): number;
}

interface Open {
  readonly effect: Effect;
  readonly gauge: () => number;
  readonly before: number;
}

/**
 * Counts the incidents that had an effect. A partition without any traffic tests nothing, and neither does a full disk
 * without any writes. Each kind has a number that grows when an incident of this kind does something. The number is
 * read at the beginning and at the end of the incident.
 */
export class IncidentEffects {
  readonly #world: EffectWorld;
  readonly #effects = new Map<IncidentKind, Effect>();
  readonly #open = new Set<Open>();

  constructor(world: EffectWorld) {
    this.#world = world;
  }

  /**
   * `machine` is the machine that the incident hits, if there is one. Returns a function to call at the end of the
   * incident, if that moment is known.
   */
  begin(incident: Incident, machine: SimMachine | undefined): () => void {
    const effect = this.#effects.get(incident.kind) ?? { begun: 0, met: 0 };
    this.#effects.set(incident.kind, effect);
    effect.begun++;
    const gauge = this.#gaugeOf(incident, machine);
    const open: Open = { effect, gauge, before: gauge() };
    this.#open.add(open);
    return () => this.#close(open);
  }

  /** Counts all incidents that have begun as ended. */
  get counts(): ReadonlyMap<IncidentKind, Effect> {
    for (const open of this.#open) this.#close(open);
    return this.#effects;
  }

  #close(open: Open): void {
    if (this.#open.delete(open) && open.gauge() > open.before) open.effect.met++;
  }

  #gaugeOf(incident: Incident, machine: SimMachine | undefined): () => number {
    const { net, machines } = this.#world;
    const { kind } = incident;
    switch (kind) {
      case "kill":
      case "stop":
      case "power-cut":
      case "lag-handover":
        return () => machine!.deaths;
      case "blackout":
        return () => machines.reduce((sum, { deaths }) => sum + deaths, 0);
      case "power-cut-at":
      case "crash-twice":
      case "lag-crash":
        return () => machine!.disk.counts.stops;
      case "pause":
        return () => machine!.pauses;
      case "clock-jump":
        return () => machine!.clockJumps;
      case "partition":
        return () => incident.side.reduce((sum, place) => sum + net.hinderedAt(machines[place]!.name), 0);
      case "broken-link":
        return () => net.hinderedAt(machines[incident.from]!.name);
      case "isolate":
      case "mtu-hole":
      case "throttle":
      case "firewall":
      case "clog":
      case "echo":
      case "silence":
        return () => net.hinderedAt(machine!.name);
      case "client-cut":
      case "client-narrow":
      case "client-silence":
        return () => net.hinderedAt(`c${incident.client + 1}`);
      case "uncommitted-terms":
      case "slow-network":
      case "total-silence":
        return () => net.hinderedAt(undefined);
      case "reset":
      case "flap":
        return () => net.counts.resets;
      case "lost-name":
        return () => net.counts.hangingLookups;
      case "disk-slow":
        return () => machine!.disk.counts.durableWrites;
      case "disk-hang":
      case "store-hang":
      case "disk-full":
      case "disk-fails":
        return () => machine!.disk.counts.hindered;
      case "set-back":
        return () => Number(machine!.wasSetBack);
      case "copy-beside":
        return () => this.#world.copies();
      case "foreign":
        return () => this.#world.foreigners();
      case "bit-rot":
        return () => machine!.disk.counts.flips;
      case "swap":
        return () => machine!.moves;
      case "move":
        return () => machines.reduce((sum, { moves }) => sum + moves, 0);
      case "upgrade":
        return () => machine!.upgrades;
      case "wipe":
        return () => machine!.disk.counts.wipes;
      case "join":
      case "remove":
      case "replace":
      case "replace-all":
      case "reuse":
      case "transfer": {
        // Changes overlap, and one that succeeds must count for only one incident.
        const { begun } = this.#effects.get(kind)!;
        return () => Number(this.#world.done(kind) >= begun);
      }
      case "mistake":
        return () => this.#world.done(kind);
      default:
        return unreachable(incident);
    }
  }
}

/** Kinds whose effect can come after the end of the incident, or at any time. */
export const lateKinds: ReadonlySet<IncidentKind> = new Set([
  "power-cut-at",
  "crash-twice",
  "lag-crash",
  "echo",
  "stop",
  "upgrade",
  "wipe",
  "set-back",
  "copy-beside",
  "reuse",
  "remove",
  "replace",
]);
