import type { Address } from "../../../src/address/address.ts";
import { unreachable } from "../../../src/lib/assert.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";
import { rot } from "./bit-rot.ts";
import { type Effect, IncidentEffects, lateKinds } from "./incident-effects.ts";
import { filesOf } from "./losses.ts";
import type { SimOperator } from "./operator.ts";
import { describeIncident, type Incident, type IncidentKind, type Plan, type Target } from "./plan.ts";
import type { SimClient } from "./sim-client.ts";
import type { LinkFlaws } from "./sim-connection.ts";
import type { SimMachine } from "./sim-machine.ts";
import type { CutMode, SimNet } from "./sim-net.ts";
import type { Timeline } from "./timeline.ts";
import type { Trace } from "./trace.ts";
import { uncommittedTerms } from "./uncommitted-terms.ts";

export interface IncidentWorld {
  readonly timeline: Timeline;
  readonly net: SimNet;
  readonly trace: Trace;
  readonly machines: readonly SimMachine[];
  readonly clients: readonly SimClient[];
  readonly operator: SimOperator;
  /**
   * Whether the data of this machine may be lost for good. Otherwise there might be no majority left that has all data.
   */
  mayLose(machine: SimMachine): boolean;
  idOf(machine: SimMachine): string | undefined;
  /** Whether the machine leads, also if it has committed nothing yet. */
  isElected(machine: SimMachine): boolean;
  /**
   * Whether machines may get other addresses. This is possible when every machine in use is a member, because founders
   * find each other by their list of addresses.
   */
  mayMove(): boolean;
  /** Whether the data of this machine may be corrupted. The node can notice this corruption. */
  mayDamage(machine: SimMachine): boolean;
  /** Whether another member is present that can recognise a copy of this machine. */
  mayCopy(machine: SimMachine): boolean;
  startCopy(machine: SimMachine, files: ReadonlyMap<string, Bytes>): void;
  /** How many copies were started. */
  copies(): number;
  /** Starts a cluster of one server at this host. Returns a function that ends this cluster. */
  startForeign(host: string): () => void;
  foreigners(): number;
}

/** All addresses that belong to this machine alone. */
export function hostsOf({ name }: SimMachine): string[] {
  return [name, `${name}b`];
}

/** The present and the future addresses of these machines. */
export function addressesOf(machines: readonly SimMachine[], { incidents }: Plan): Address[] {
  if (!incidents.some(({ kind }) => kind === "move" || kind === "foreign"))
    return machines.map(({ address }) => address);
  return machines.flatMap((machine) => hostsOf(machine).map((host) => ({ host, port: 5001 })));
}

/** The delay of an echo grows by this step, in ms. */
const echoStepMs = 250;
const echoEveryMs = 300;

type Direction = "both" | "in" | "out";

/** Returns the links out of a machine to another one, into the machine, or both. */
function linksBetween(inside: string, outside: string, direction: Direction): [string, string][] {
  const links: [string, string][] = [];
  if (direction !== "in") links.push([inside, outside]);
  if (direction !== "out") links.push([outside, inside]);
  return links;
}

/** Begins each incident at its time, and ends it. `end` ends all incidents at once. */
export class Incidents {
  readonly #world: IncidentWorld;
  readonly #effects: IncidentEffects;
  /** The hosts at which other clusters listen. */
  hasCutOneLink = false;
  readonly #foreignHosts = new Set<string>();
  #isOver = false;

  constructor(world: IncidentWorld, incidents: readonly Incident[]) {
    this.#world = world;
    const { net, machines, operator, copies, foreigners } = world;
    const done = (kind: IncidentKind) => operator.done(kind);
    this.#effects = new IncidentEffects({ net, machines, copies, foreigners, done });
    for (const incident of incidents)
      world.timeline.after(incident.atMs, undefined, () => {
        if (!this.#isOver) this.begin(incident);
      });
  }

  /** Ends all faults that last, except pauses that have begun. No new incident begins. */
  end(): void {
    this.#isOver = true;
    const { net, machines } = this.#world;
    net.healAll();
    for (const machine of machines) {
      machine.isHeldDown = false;
      const { weather } = machine;
      machine.disk.stopAt("", Number.POSITIVE_INFINITY, () => {});
      weather.isHung = false;
      weather.storeHangsUntilMs = 0;
      weather.isFull = false;
      weather.failSyncs = false;
      weather.writeMsMin = machine.plan.writeMsMin;
      // A disk that is never fast stays as it is.
      weather.writeMsMax = weather.writeMsMin > 1 ? machine.plan.writeMsMax : Math.min(weather.writeMsMax, 4);
    }
  }

  /** How many incidents of each kind had an effect. */
  get effects(): ReadonlyMap<IncidentKind, Effect> {
    return this.#effects.counts;
  }

  /** Returns the target, or a member if the target is none. */
  #member(target): SimMachine {
    const members = this.#world.machines.filter(
      (each) => !each.isSpare && !each.isRemoved && this.#world.idOf(each) !== undefined,
    );
    const machine = this.#machine(target);
    return members.includes(machine) ? machine : (members[machine.place % members.length] ?? machine);
  }

  begin(incident: Incident): void {
    const target = "target" in incident && incident.target !== "all" ? incident.target : undefined;
    const over = this.#effects.begin(incident, target === undefined ? undefined : this.#machine(target));
    this.#cause(incident);
    if ("forMs" in incident && !lateKinds.has(incident.kind)) this.#later(incident.forMs, over);
  }

  #cause(incident: Incident): void {
    const { trace, machines, operator } = this.#world;
    trace.add(() => `── ${describeIncident(incident)}`);
    switch (incident.kind) {
      case "kill":
        return this.#down(this.#machine(incident.target), incident.forMs, (machine) => machine.kill());
      case "stop":
        return this.#down(this.#machine(incident.target), incident.forMs, (machine) => machine.stop());
      case "power-cut":
        return this.#down(this.#machine(incident.target), incident.forMs, (machine) =>
          machine.cutPower(incident.fate, incident.isTold),
        );
      case "power-cut-at":
        return this.#cutPowerAt(this.#machine(incident.target), incident);
      case "crash-twice":
        return this.#crashTwice(this.#machine(incident.target), incident);
      case "blackout":
        for (const each of machines)
          this.#down(each, incident.forMs, (machine) => machine.cutPower(incident.fate, true));
        return;
      case "pause":
        return this.#machine(incident.target).pause(incident.forMs);
      case "partition":
        return this.#partition(incident.side, incident);
      case "isolate":
        return this.#partition([this.#machine(incident.target).place], incident);
      case "broken-link":
        return this.#breakLink(incident);
      case "mtu-hole":
        return this.#impair(incident, "packetBytesMax", incident.packetBytesMax);
      case "throttle":
        return this.#impair(incident, "burst", { bytes: incident.bytes, everyMs: incident.everyMs });
      case "firewall":
        this.#impair(incident, "dropsDials", true);
        return incident.isReset ? this.#reset(this.#machine(incident.target)) : undefined;
      case "clog":
        return this.#clog(this.#machine(incident.target), incident.delayMs, incident.forMs);
      case "slow-network":
        return this.#slowNetwork(incident.delayMs, incident.forMs);
      case "echo":
        return this.#echo(this.#machine(incident.target), incident);
      case "reset":
        return this.#reset(this.#machine(incident.target));
      case "flap":
        return this.#flap(this.#machine(incident.target), incident.everyMs, incident.forMs);
      case "lag-crash":
        return this.#lagAndCrash(this.#machine(incident.target), incident);
      case "join":
        return operator.join(incident.isPromoted);
      case "remove":
        return operator.remove(this.#member(incident.target));
      case "replace":
        return operator.replace(this.#member(incident.target));
      case "replace-all":
        return operator.replaceAll();
      case "upgrade":
        return this.#down(this.#machine(incident.target), incident.forMs, (machine) => machine.upgrade());
      case "wipe":
        return this.#wipe(this.#machine(incident.target), incident.forMs);
      case "set-back":
        return this.#setBack(this.#machine(incident.target), incident.forMs, incident.downMs);
      case "foreign":
        return this.#foreign(machines[incident.target]!, incident.forMs);
      case "copy-beside":
        return this.#copy(this.#machine(incident.target), incident.forMs, incident.cutMs ?? 0);
      case "transfer":
        return operator.transfer(incident.to === "any" ? undefined : machines[incident.to]!);
      case "silence":
        return this.#silence(this.#machine(incident.target), incident);
      case "client-silence":
        return this.#silenceClient(incident);
      case "total-silence":
        return this.#silenceAll(incident.forMs);
      case "lost-name":
        return this.#loseName(this.#machine(incident.target), incident);
      case "lag-handover":
        return this.#lagAndHandOver(this.#machine(incident.target), incident);
      case "uncommitted-terms":
        return this.#follow(uncommittedTerms(this.#world, incident));
      case "mistake":
        return operator.mistake(incident.what, incident.draw);
      case "swap":
        return this.#swap(this.#machine(incident.target), machines[incident.other]!, incident.forMs);
      case "move":
        for (const each of incident.target === "all" ? machines : [this.#machine(incident.target)])
          this.#move(each, incident.forMs);
        return;
      case "reuse":
        return this.#reuse(this.#member(incident.target), incident.forMs);
      case "client-cut":
        return this.#cutClient(incident.client, this.#machine(incident.target), incident.forMs);
      case "client-narrow": {
        const reached = this.#machine(incident.target);
        for (const machine of machines)
          if (machine !== reached) this.#cutClient(incident.client, machine, incident.forMs);
        return;
      }
      default:
        return this.#beginOnMachine(incident, this.#machine(incident.target));
    }
  }

  #beginOnMachine(
    incident: Extract<
      Incident,
      {
        kind:
          | "disk-hang"
          | "store-hang"
          | "disk-slow"
          | "disk-full"
          | "disk-fails"
          | "bit-rot"
          | "clock-jump";
      }
    >,
    machine: SimMachine,
  ): void {
    const { weather } = machine;
    switch (incident.kind) {
      case "disk-hang":
        weather.isHung = true;
        return this.#later(incident.forMs, () => {
          weather.isHung = false;
        });
      case "store-hang":
        return this.#hangStore(machine, incident.forMs);
      case "disk-slow":
        weather.writeMsMax = incident.writeMs;
        return this.#later(incident.forMs, () => {
          weather.writeMsMax = machine.plan.writeMsMax;
        });
      case "disk-full":
        machine.mayFail = true;
        weather.isFull = true;
        return this.#later(incident.forMs, () => {
          weather.isFull = false;
        });
      case "disk-fails":
        machine.mayFail = true;
        weather.failSyncs = true;
        return this.#later(incident.forMs, () => {
          weather.failSyncs = false;
        });
      case "bit-rot":
        return this.#rot(machine, incident);
      case "clock-jump":
        return machine.jumpClock(incident.byMs);
      default:
        return unreachable(incident);
    }
  }

  #machine(target: Target): SimMachine {
    const { machines } = this.#world;
    if (target !== "leader") return machines[target]!;
    return machines.find((machine) => machine.isLeader) ?? machines[0]!;
  }

  #later(ms: number, run: () => void): void {
    this.#world.timeline.after(ms, undefined, () => {
      if (!this.#isOver) run();
    });
  }

  #follow(waitsMs: Iterator<number>): void {
    const { done, value } = waitsMs.next();
    if (!done) this.#later(value, () => this.#follow(waitsMs));
  }

  #down(machine: SimMachine, forMs: number, end: (machine: SimMachine) => void): void {
    machine.isHeldDown = true;
    end(machine);
    this.#later(forMs, () => {
      machine.isHeldDown = false;
      machine.start();
    });
  }

  #partition(
    side: readonly number[],
    how: { readonly direction: Direction; readonly mode: "hold" | "drop"; readonly forMs: number },
  ): void {
    const { machines } = this.#world;
    const insides = machines.filter(({ place }) => side.includes(place));
    const outsides = machines.filter(({ place }) => !side.includes(place));
    const links = insides.flatMap((inside) =>
      outsides.flatMap((outside) => linksBetween(inside.name, outside.name, how.direction)),
    );
    this.#cutForMs(links, how.mode, how.forMs);
  }

  #cutForMs(links: readonly (readonly [string, string])[], mode: CutMode, forMs: number): void {
    const { net } = this.#world;
    for (const [from, to] of links) net.cut(from, to, mode);
    this.#later(forMs, () => {
      for (const [from, to] of links) net.heal(from, to);
    });
  }

  #silence(machine: SimMachine, { other, direction, forMs }: Extract<Incident, { kind: "silence" }>): void {
    const { machines } = this.#world;
    const others = machines.filter((each) => each !== machine && (other === "all" || each.place === other));
    const links = others.flatMap(({ name }) => linksBetween(machine.name, name, direction));
    this.#cutForMs(links, "silent", forMs);
  }

  #silenceClient(incident: Extract<Incident, { kind: "client-silence" }>): void {
    const { client, target, direction, forMs } = incident;
    const machines = target === "all" ? this.#world.machines : [this.#machine(target)];
    const links = machines.flatMap(({ name }) => linksBetween(`c${client + 1}`, name, direction));
    this.#cutForMs(links, "silent", forMs);
  }

  #silenceAll(forMs: number): void {
    const { machines, clients } = this.#world;
    const links = machines.flatMap(({ name }) =>
      [...machines, ...clients].flatMap((other) => linksBetween(name, other.name, "both")),
    );
    this.#cutForMs(
      links.filter(([from, to]) => from !== to),
      "silent",
      forMs,
    );
  }

  #loseName(machine: SimMachine, { by, isReset, forMs }: Extract<Incident, { kind: "lost-name" }>): void {
    const { net, machines, clients } = this.#world;
    const askers = (by === "clients" ? clients : machines).map(({ name }) => name);
    net.loseName(askers, machine.name);
    if (isReset) for (const asker of askers) if (asker !== machine.name) net.reset(asker, machine.name);
    this.#later(forMs, () => net.findName(machine.name));
  }

  /**
   * The log may have grown meanwhile and contain the last entry of the snapshot. Then the log continues after the
   * snapshot.
   */
  #lagAndHandOver(machine: SimMachine, incident: Extract<Incident, { kind: "lag-handover" }>): void {
    const { forMs, takeMs } = incident;
    const { operator, machines } = this.#world;
    const next = machines[incident.next]!;
    this.#hangStore(next, forMs + 1000);
    this.#down(machine, forMs, () => machine.kill());
    machine.whenInstallBegins = () => {
      if (this.#isOver) return;
      this.#hangStore(machine, takeMs);
      operator.transfer(next);
    };
  }

  /** A hang that has begun is not made longer, because the store would make no progress in between. */
  #hangStore({ weather }: SimMachine, forMs: number): void {
    const { nowMs } = this.#world.timeline;
    if (weather.storeHangsUntilMs <= nowMs) weather.storeHangsUntilMs = nowMs + forMs;
  }

  #breakLink(incident: Extract<Incident, { kind: "broken-link" }>): void {
    const { net, machines } = this.#world;
    const [from, to] = [machines[incident.from]!.name, machines[incident.to]!.name];
    if (from === to) return;
    net.cut(from, to, incident.mode);
    if (!incident.isOneWay) net.cut(to, from, incident.mode);
    this.#later(incident.forMs, () => {
      net.heal(from, to);
      net.heal(to, from);
    });
  }

  #impair({ target, direction, forMs }, flaw: keyof LinkFlaws, value: unknown): void {
    const { net, machines } = this.#world;
    const machine = this.#machine(target);
    const others = machines.filter((other) => other !== machine);
    const links = others.flatMap(({ name }) => linksBetween(machine.name, name, direction));
    for (const [from, to] of links) net.impair(from, to, { [flaw]: value });
    this.#later(forMs, () => {
      for (const [from, to] of links) net.impair(from, to, { [flaw]: undefined });
    });
  }

  #clog(machine: SimMachine, delayMs: number, forMs: number): void {
    const { net, machines } = this.#world;
    const others = machines.filter((other) => other !== machine);
    for (const other of others) net.clog(machine.name, other.name, delayMs);
    this.#later(forMs, () => {
      for (const other of others) net.unclog(machine.name, other.name);
    });
  }

  #slowNetwork(delayMs: number, forMs: number): void {
    const { net, machines } = this.#world;
    const links = machines.flatMap((from) => machines.map((to) => [from.name, to.name] as const));
    for (const [from, to] of links) net.clog(from, to, delayMs);
    this.#later(forMs, () => {
      for (const [from, to] of links) net.unclog(from, to);
    });
  }

  /** The delay grows so slowly that the other machines still seem to be present. Then the way out is cut. */
  #echo(machine: SimMachine, { delayMs, forMs }: { readonly delayMs: number; readonly forMs: number }): void {
    const { net, machines } = this.#world;
    const others = machines.filter((other) => other !== machine).map(({ name }) => name);
    const steps = Math.ceil(delayMs / echoStepMs);
    for (let step = 1; step <= steps; step++)
      this.#later((step - 1) * echoEveryMs, () => {
        for (const other of others) net.clog(other, machine.name, Math.min(delayMs, step * echoStepMs));
      });
    this.#later(steps * echoEveryMs, () => {
      for (const other of others) net.cut(machine.name, other, "hold");
    });
    this.#later(steps * echoEveryMs + forMs, () => {
      for (const other of others) {
        net.heal(machine.name, other);
        net.unclog(other, machine.name);
      }
    });
  }

  #cutPowerAt(machine: SimMachine, incident: Extract<Incident, { kind: "power-cut-at" }>): void {
    const { text, operations, fate, forMs, isAbrupt } = incident;
    const cut = () => {
      if (!this.#isOver) this.#down(machine, forMs, () => machine.cutPower(fate, true));
    };
    machine.disk.stopAt(text, operations, isAbrupt ? cut : () => this.#later(0, cut));
  }

  #crashTwice(machine: SimMachine, incident: Extract<Incident, { kind: "crash-twice" }>): void {
    const { text, operations, fate, forMs, afterMs } = incident;
    machine.disk.stopAt(text, operations, () => {
      if (this.#isOver) return;
      this.#down(machine, 0, () => machine.kill());
      this.#later(afterMs, () => this.#down(machine, forMs, () => machine.cutPower(fate, true)));
    });
  }

  #reset(machine: SimMachine): void {
    for (const other of this.#world.machines)
      if (other !== machine) this.#world.net.reset(machine.name, other.name);
  }

  #flap(machine: SimMachine, everyMs: number, forMs: number): void {
    for (let atMs = 0; atMs <= forMs; atMs += everyMs) this.#later(atMs, () => this.#reset(machine));
  }

  #lagAndCrash(machine: SimMachine, incident: Extract<Incident, { kind: "lag-crash" }>): void {
    const { forMs, downMs, fate, text, operations } = incident;
    this.#down(machine, forMs, () => machine.kill());
    this.#later(forMs, () => {
      machine.disk.stopAt(text, operations, () => {
        if (!this.#isOver) this.#down(machine, downMs, () => machine.cutPower(fate, true));
      });
    });
  }

  /**
   * The machine loses its disk and starts with an empty one. After a while, the operator lets it join as a new node,
   * which replaces the lost one.
   */
  #wipe(machine: SimMachine, forMs: number): void {
    if (machine.isSpare || machine.isRemoved || machine.isWiped || !this.#world.mayLose(machine)) return;
    // At least one founder must remain. If all founders were lost, their list would make them found a new cluster.
    const isFounder = ({ joinVia, isSpare, isRemoved, isWiped }: SimMachine) =>
      joinVia === undefined && !isSpare && !isRemoved && !isWiped;
    if (!this.#world.machines.some((other) => other !== machine && isFounder(other))) return;
    machine.isWiped = true;
    this.#down(machine, Math.min(forMs, 300), () => {
      machine.wipe();
      machine.restoreAgain();
    });
    this.#later(forMs, () => {
      machine.isHeldDown = false;
      this.#world.operator.readmit(machine);
    });
  }

  #swap(one: SimMachine, other: SimMachine, forMs: number): void {
    if (one === other || !this.#world.mayMove()) return;
    for (const machine of [one, other]) this.#down(machine, forMs, () => machine.kill());
    const { host } = one;
    one.moveTo(other.host);
    other.moveTo(host);
  }

  /** Moves the machine to an address of its own that no other machine has got meanwhile. */
  #move(machine: SimMachine, forMs: number): void {
    const host = this.#freeHost(machine);
    if (host === undefined || !this.#world.mayMove()) return;
    this.#down(machine, forMs, () => machine.kill());
    machine.moveTo(host);
  }

  #reuse(machine: SimMachine, forMs: number): void {
    const { machines, operator } = this.#world;
    const spare = machines.find(({ isSpare }) => isSpare);
    if (spare === undefined || machine.isSpare || machine.isWiped || !this.#world.mayMove()) return;
    this.#down(machine, forMs, () => machine.kill());
    const { host } = machine;
    machine.moveTo(spare.host);
    spare.moveTo(host);
    operator.replace(machine, spare);
  }

  /** Replaces the directory by an earlier copy. The copy was made while the node ran, or while it was down. */
  #setBack(machine: SimMachine, forMs: number, downMs: number): void {
    const id = this.#world.idOf(machine);
    const copy = filesOf(machine);
    this.#later(forMs, () => {
      const isSame = id !== undefined && this.#world.idOf(machine) === id;
      const { isSpare, isRemoved, isWiped, isDamaged } = machine;
      if (!isSame || isSpare || isRemoved || isWiped || isDamaged || !this.#world.mayLose(machine)) return;
      // A world has only one such machine, because the other machine may be the only one that remembers what this one
      // forgot.
      if (this.#world.machines.some(({ wasSetBack }) => wasSetBack)) return;
      this.#down(machine, downMs, () => machine.setBack(copy));
    });
  }

  /** Starts a copy of the machine's directory on another machine. */
  #copy(machine: SimMachine, forMs: number, cutMs: number): void {
    const { idOf, mayCopy, startCopy } = this.#world;
    const id = idOf(machine);
    const files = filesOf(machine);
    this.#later(forMs, () => {
      if (id === undefined || !machine.isUp || idOf(machine) !== id || !mayCopy(machine)) return;
      startCopy(machine, files);
      if (cutMs > 0) this.#cutOneLink(machine, cutMs);
    });
  }

  /**
   * Cuts the link between `machine` and one other member, if a third member reaches both. It cuts only one link in a world,
   * because two cuts could make a partition.
   */
  #cutOneLink(machine: SimMachine, forMs: number): void {
    const { net, machines, idOf } = this.#world;
    // The leader comes first: only a leader that cannot reach the original may count the entries of the copy.
    const [other, third] = machines
      .filter((each) => each !== machine && each.isUp && idOf(each) !== undefined)
      .sort((a, b) => Number(b.isLeader) - Number(a.isLeader));
    if (other === undefined || third === undefined || this.hasCutOneLink) return;
    this.hasCutOneLink = true;
    net.cut(machine.name, other.name, "hold");
    net.cut(other.name, machine.name, "hold");
    this.#later(forMs, () => {
      net.heal(machine.name, other.name);
      net.heal(other.name, machine.name);
    });
  }

  /**
   * Starts another cluster at an address that clients know. Clients must know their own cluster before, because
   * otherwise they would accept the other one.
   */
  #foreign(machine: SimMachine, forMs: number): void {
    const { clients, startForeign } = this.#world;
    const host = this.#freeHost(machine);
    if (host === undefined || clients.some(({ client }) => client.clusterId === undefined)) return;
    const end = startForeign(host);
    this.#foreignHosts.add(host);
    this.#later(forMs, () => {
      end();
      this.#foreignHosts.delete(host);
    });
  }

  /** Returns an address of this machine that no other machine uses. */
  #freeHost(machine: SimMachine): string | undefined {
    const { machines } = this.#world;
    const isFree = (host: string) =>
      machines.every((other) => other.host !== host) && !this.#foreignHosts.has(host);
    return hostsOf(machine).find(isFree);
  }

  #cutClient(client: number, machine: SimMachine, forMs: number): void {
    const { net } = this.#world;
    const name = `c${client + 1}`;
    net.cut(name, machine.name, "hold");
    net.cut(machine.name, name, "hold");
    this.#later(forMs, () => {
      net.heal(name, machine.name);
      net.heal(machine.name, name);
    });
  }

  /** Damages the disk, unless the other members might not have the corrupt data. */
  #rot(machine: SimMachine, incident: Extract<Incident, { kind: "bit-rot" }>): void {
    if (!this.#world.mayDamage(machine)) return;
    const place = rot(machine.disk, incident.chance);
    if (place === undefined) return;
    this.#world.trace.add(`${machine.name} has a bit flipped: ${place}`);
    machine.isDamaged = true;
    // Most stored data is read only at a start, so the machine is usually restarted.
    if (incident.chance % 4 !== 0) this.#down(machine, incident.forMs, () => machine.kill());
  }
}
