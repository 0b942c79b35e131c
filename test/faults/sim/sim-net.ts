import type { Acceptor, ConnectFailure, Net, Socket, SocketHandler } from "../../../src/env/net/net.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { emptyBytes } from "../../../src/lib/bytes.ts";
import { type ErrorCode, KvraftError } from "../../../src/lib/error.ts";
import { dialRetransmissionMs, retransmissionMs } from "../../support/simulated/retransmission.ts";
import { DialChecker } from "./dial-checker.ts";
import {
  type Dialler,
  Link,
  type LinkFlaws,
  type LinkMode,
  type NetMachine,
  SimSocket,
} from "./sim-connection.ts";
import type { SimProcess } from "./sim-process.ts";
import { type NetCounts, type NetWeather, Sky } from "./sky.ts";
import type { Timeline } from "./timeline.ts";

export type { NetWeather } from "./sky.ts";

/**
 * With `hold`, sent bytes arrive after the healing. With `drop`, they never arrive. `silent` is what TCP meets when a
 * network drops every packet.
 */
export type CutMode = Exclude<LinkMode, "open">;

type Accept = (socket: Socket) => SocketHandler;

/** The callbacks of the side that dials. */
interface Told {
  readonly opened: Accept;
  readonly failed: (reason: string, kind: ConnectFailure) => void;
}

interface Listening {
  readonly process: SimProcess;
  readonly accept: Accept;
  /** Dials that have arrived while the process is busy. */
  readonly dials: Set<Dial>;
}

/**
 * A network in virtual time. It can lose, double, delay and split what it carries, and it can be cut. A machine has the
 * same name as the host of its address. A process sends bytes only when it has finished its earlier work, and it gets
 * each event in a turn of its own. So a dead process gets no events, and a busy one gets them later. One seed decides
 * all random choices.
 */
export class SimNet {
  readonly #sky: Sky;
  readonly #machines = new Map<string, NetMachine>();
  readonly #links = new Map<string, Link>();
  readonly #listening = new Map<string, Listening>();
  /** Hosts that belong to a machine with another name. */
  readonly #owners = new Map<string, string>();
  /** For each machine, the machines that cannot look up its name. */
  readonly #lostNames = new Map<string, readonly string[]>();
  /** All open sockets, and some closed ones: see `#track`. */
  readonly #sockets = new Set<SimSocket>();
  #pruneAt = 64;
  #nextPort = firstChosenPort;

  constructor(timeline: Timeline, prng: Prng, weather: NetWeather) {
    this.#sky = new Sky(timeline, prng, weather);
  }

  get counts(): Readonly<NetCounts> {
    return this.#sky.counts;
  }

  /** Returns the network as one process of a machine sees it. A machine without power has power again. */
  of(process: SimProcess, machine: string): Net {
    this.#machine(machine).isDown = false;
    const dials = new DialChecker(machine);
    return {
      listen: (host, port, accept) => this.#listen(process, machine, { host, port }, accept),
      connect: (host, port, opened, failed) => {
        dials.dialled(`${host}:${port}`, process.nowMs);
        return new Dial(this, this.#sky, process, machine, { host, port }, { opened, failed }).start();
      },
    };
  }

  /**
   * Cuts the way from one machine to another, in this direction only. With `hold`, everything arrives after the
   * healing. With `drop`, everything is lost, also what is on its way. With `silent`, everything arrives late, and
   * neither side learns of the fault.
   */
  cut(from: string, to: string, mode: CutMode): void {
    this.link(from, to).mode = mode;
  }

  heal(from: string, to: string): void {
    this.link(from, to).mode = "open";
  }

  /** Adds flaws to the way from one machine to another. An undefined one is removed. */
  impair(from: string, to: string, flaws: LinkFlaws): void {
    const link = this.link(from, to);
    link.flaws = { ...link.flaws, ...flaws };
  }

  /** From now on, machines in `from` get no answer when they look up the name of this machine. */
  loseName(from: readonly string[], machine: string): void {
    this.#lostNames.set(machine, from);
  }

  findName(machine: string): void {
    this.#lostNames.delete(machine);
  }

  isNameLost(from: string, machine: string): boolean {
    return this.#lostNames.get(machine)?.includes(from) === true;
  }

  /** Makes this host an address of that machine, and of no other one. */
  assign(host: string, machine: string): void {
    this.#owners.set(host, machine);
  }

  /** Returns the machine to which a host belongs. By default, the machine has the name of the host. */
  ownerOf(host: string): string {
    return this.#owners.get(host) ?? host;
  }

  /** Ends all cuts, clogs, flaws and lost names. */
  healAll(): void {
    this.#lostNames.clear();
    for (const link of this.#links.values()) {
      link.clogMs = 0;
      link.flaws = {};
      link.mode = "open";
    }
  }

  /** From now on, everything from one machine to another takes `ms` longer. */
  clog(from: string, to: string, ms: number): void {
    this.link(from, to).clogMs = ms;
  }

  unclog(from: string, to: string): void {
    this.link(from, to).clogMs = 0;
  }

  /** Resets every connection between the two machines. Both sides learn it, even during a cut. */
  reset(a: string, b: string): void {
    for (const socket of this.#sockets) {
      const { from, to } = socket.out.link;
      if (!(from.name === a && to.name === b) && !(from.name === b && to.name === a)) continue;
      socket.out.clear();
      socket.reset();
    }
  }

  /** Resets the connections that this machine has dialled, and leaves those that it has accepted. */
  resetDialledBy(machine: string): void {
    for (const socket of this.#sockets)
      if (socket.hasDialled && socket.out.link.from.name === machine)
        for (const side of [socket, socket.peer]) {
          side.out.clear();
          side.reset();
        }
  }

  /** A firewall forgets the connections that the machine has dialled, and silently drops their packets. */
  forgetDialledBy(machine: string): void {
    for (const socket of this.#sockets)
      if (socket.hasDialled && socket.out.link.from.name === machine)
        for (const side of [socket, socket.peer]) side.out.isForgotten = true;
  }

  /**
   * The process is dead, and its listeners and connections are gone. With `reset`, its system tells the other sides.
   * With `silent`, its system is dead, too, and the other sides learn nothing. What they send is lost until the machine
   * has a new process. Then the new system answers with a reset.
   */
  died(process: SimProcess, machine: string, how: "reset" | "silent"): void {
    if (how === "silent") this.#machine(machine).isDown = true;
    for (const [address, listening] of this.#listening) {
      if (listening.process !== process) continue;
      this.#listening.delete(address);
      for (const dial of listening.dials) dial.arrived();
    }
    for (const socket of this.#sockets) if (socket.process === process) socket.died(how);
  }

  /** Returns how much the faults on the links of one machine, or of all machines, have delayed or removed so far. */
  hinderedAt(machine: string | undefined): number {
    let sum = 0;
    for (const { from, to, hindered } of this.#links.values())
      if (machine === undefined || from.name === machine || to.name === machine) sum += hindered;
    return sum;
  }

  link(from: string, to: string): Link {
    const key = `${from} ${to}`;
    let link = this.#links.get(key);
    if (link === undefined) {
      link = new Link(this.#sky, this.#machine(from), this.#machine(to));
      this.#links.set(key, link);
    }
    return link;
  }

  /** Returns the listener at this address, if its process is alive. */
  listening(address: string): Listening | undefined {
    const listening = this.#listening.get(address);
    return listening?.process.isAlive === true ? listening : undefined;
  }

  /** Accepts a connection. Runs in the process that listens. The answer is on its way to the side that dials. */
  accept(listening: Listening, dial: Dial): void {
    const { process, accept } = listening;
    const remote = `${dial.from}:${this.#choosePort()}`;
    const near = new SimSocket(this.#sky, dial.process, this.link(dial.from, dial.host), dial.address);
    const far = new SimSocket(this.#sky, process, this.link(dial.host, dial.from), remote);
    near.join(far);
    near.dialler = dial;
    near.hasDialled = true;
    this.#track(near, far);
    far.out.push("open", emptyBytes, process.nowMs);
    far.handler = accept(far);
  }

  #listen(
    process: SimProcess,
    machine: string,
    { host, port }: { readonly host: string; readonly port: number },
    accept: Accept,
  ): Acceptor {
    const cannot = (why: string, code: ErrorCode = "IO_ERROR") =>
      new KvraftError(code, `Cannot listen on ${host}:${port}: ${why}`);
    if (this.ownerOf(host) !== machine && host !== "0.0.0.0")
      throw cannot(
        "this machine has no such address; listen on one of its own, or on all of them (the key listen)",
        "NO_ADDRESS",
      );
    if (port < 0 || port > 65_535) throw cannot("the port is out of range; choose one from 0 to 65535");
    const chosen = port === 0 ? this.#choosePort() : port;
    const address = `${host === "0.0.0.0" ? machine : host}:${chosen}`;
    if (this.listening(address) !== undefined)
      throw cannot("the port is in use by another process; stop that process or choose another port");
    const listening: Listening = { process, accept, dials: new Set() };
    this.#listening.set(address, listening);
    return {
      port: chosen,
      close: () => {
        if (this.#listening.get(address) === listening) this.#listening.delete(address);
      },
    };
  }

  #choosePort(): number {
    const port = this.#nextPort;
    this.#nextPort = port === 65_535 ? firstChosenPort : port + 1;
    return port;
  }

  #machine(name: string): NetMachine {
    let machine = this.#machines.get(name);
    if (machine === undefined) {
      machine = { name, isDown: false };
      this.#machines.set(name, machine);
    }
    return machine;
  }

  /**
   * Removes closed sockets from time to time. Looking at all sockets each time would cost more than the memory of the
   * closed ones.
   */
  #track(near: SimSocket, far: SimSocket): void {
    this.#sockets.add(near).add(far);
    if (this.#sockets.size < this.#pruneAt) return;
    for (const socket of this.#sockets) if (socket.isGone && socket.out.isIdle) this.#sockets.delete(socket);
    this.#pruneAt = Math.max(64, 2 * this.#sockets.size);
  }
}

/** One dial, from the call until its result is known. */
class Dial implements Dialler {
  readonly process: SimProcess;
  readonly from: string;
  readonly host: string;
  readonly address: string;
  readonly #net: SimNet;
  readonly #sky: Sky;
  readonly #told: Told;
  #startMs = 0;
  #isCancelled = false;

  constructor(
    net: SimNet,
    sky: Sky,
    process: SimProcess,
    from: string,
    to: { readonly host: string; readonly port: number },
    told: Told,
  ) {
    this.#net = net;
    this.#sky = sky;
    this.process = process;
    this.from = from;
    this.host = net.ownerOf(to.host);
    this.address = `${to.host}:${to.port}`;
    this.#told = told;
  }

  start(): { cancel(): void } {
    this.#startMs = this.process.nowMs;
    if (this.#net.isNameLost(this.from, this.host)) this.#lookUpInVain();
    else {
      const arrivalMs = this.#net.link(this.from, this.host).arrivalMs(this.#startMs);
      this.#sky.timeline.at(arrivalMs, undefined, () => this.arrived());
    }
    return {
      cancel: () => {
        this.#isCancelled = true;
      },
    };
  }

  opened(socket: Socket): SocketHandler | undefined {
    return this.#isCancelled ? undefined : this.#told.opened(socket);
  }

  /** The connection was reset before the answer to the dial arrived. This is no proof that no process listens. */
  failed(reason: string): void {
    if (!this.#isCancelled) this.#told.failed(reason, "unreachable");
  }

  /** The dial has reached the machine. Its system accepts the dial without the process. */
  arrived(): void {
    if (!this.process.isAlive) return;
    const { timeline } = this.#sky;
    const there = this.#net.link(this.from, this.host);
    const back = this.#net.link(this.host, this.from);
    for (const link of [there, back]) if (link.mode !== "open") link.hindered++;
    if (there.flaws.dropsDials) there.hindered++;
    if (there.mode === "silent" || back.mode === "silent" || there.flaws.dropsDials)
      return this.#knockLater();
    const held = [there, back].find((link) => link.mode === "hold");
    if (held !== undefined) return held.wait(() => this.arrived());
    if (there.mode === "drop" || back.mode === "drop" || there.to.isDown) {
      if (!this.#isCancelled) timeline.after(knockAgainMs, undefined, () => this.arrived());
      return;
    }
    const listening = this.#net.listening(this.address);
    if (listening === undefined) return this.#refused();
    listening.dials.add(this);
    timeline.at(timeline.nowMs, listening.process, () => {
      listening.dials.delete(this);
      if (!this.process.isAlive) return;
      // The process may have closed its listener meanwhile.
      if (this.#net.listening(this.address) === listening) this.#net.accept(listening, this);
      else this.#refused();
    });
  }

  /** The system ends a lookup after some time, even if names can be looked up again. */
  #lookUpInVain(): void {
    this.#sky.counts.hangingLookups++;
    this.#sky.timeline.at(this.#startMs + lookupMsMax, this.process, () => {
      if (!this.#isCancelled) this.#told.failed(lookupText, "unreachable");
    });
  }

  /** A silence has taken the dial or the answer to it. The system dials again, at longer and longer intervals. */
  #knockLater(): void {
    if (this.#isCancelled) return;
    const { timeline, counts } = this.#sky;
    counts.unansweredDials++;
    const atMs = retransmissionMs(this.#startMs, timeline.nowMs, dialRetransmissionMs);
    timeline.at(atMs, undefined, () => this.arrived());
  }

  #refused(): void {
    const { timeline } = this.#sky;
    const arrivalMs = this.#net.link(this.host, this.from).arrivalMs(timeline.nowMs);
    timeline.at(arrivalMs, this.process, () => {
      if (!this.#isCancelled) this.#told.failed(refusedText, "refused");
    });
  }
}

/** A dial without an answer is sent again after this time, as TCP does. */
const knockAgainMs = 200;

/** A resolver asks three servers twice. */
const lookupMsMax = 20_000;

const firstChosenPort = 40_000;

const lookupText = "the name could not be looked up: no server of names has answered";
const refusedText = "the connection was refused, nothing listens there";
