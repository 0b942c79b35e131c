/** Several real `Admission` objects in virtual time. Their links keep the order of messages, and delay them at random. */
import { Prng } from "../../../src/env/prng.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import type { AdmissionOptions } from "../../../src/replica/boots/admission.ts";
import { Admission } from "../../../src/replica/boots/admission.ts";
import type { BootList } from "../../../src/replica/boots/boot-list.ts";
import type { BootMessage } from "../../../src/replica/boots/boot-messages.ts";
import type { BootStore } from "../../../src/replica/boots/boot-store.ts";
import type { Boot, ProcessStart } from "../../../src/rpc/hello.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";

const silenceMs = 1200;

/** The parts of a data directory that an admission reads. `structuredClone` copies the directory. */
export interface Directory {
  readonly boots: Boot[];
  /** The last index of the log. */
  index: number;
  readonly known: Map<string, { boot: Boot | undefined; term: number; index: number }>;
}

/** One start of a node. `id` is the id of its boot. */
export class Process {
  readonly nodeId: NodeId;
  readonly id: string;
  readonly directory: Directory;
  readonly start: ProcessStart;
  readonly admission: Admission;
  isUp = true;
  pausedUntilMs = 0;
  readonly #net: AdmissionNet;
  #durableAtMs = 0;

  constructor(net: AdmissionNet, nodeId: string, id: string, directory: Directory) {
    const boot = { number: directory.boots.length + 1, id };
    directory.boots.push(boot);
    this.#net = net;
    this.nodeId = nodeId as NodeId;
    this.id = id;
    this.directory = directory;
    this.start = { boot, term: 5, index: directory.index };
    this.admission = new Admission(this.#options());
  }

  /** Returns the id of the process of `nodeId` whose Raft messages count here. */
  counted(nodeId: string): string | undefined {
    return this.admission.admittedBoot(nodeId as NodeId)?.id;
  }

  after(ms: number, run: () => void): void {
    this.#net.clock.after(ms, () => {
      if (this.pausedUntilMs > this.#net.nowMs) this.after(this.pausedUntilMs - this.#net.nowMs, run);
      else if (this.isUp) run();
    });
  }

  #options(): AdmissionOptions {
    const net = this.#net;
    const close = (id: string) => net.close(this, net.byId(id));
    const say = (text: string) => void net.log.push(`${this.id} ${text}`);
    const memory = {
      of: (nodeId: string) => this.directory.known.get(nodeId),
      admit: (nodeId: string, boot: Boot | undefined, _: unknown, run: () => void) => {
        this.directory.known.set(nodeId, { term: 0, index: 0, ...this.directory.known.get(nodeId), boot });
        this.#durableAtMs = Math.max(this.#durableAtMs, net.nowMs + 1 + net.prng.int(0, net.syncMs));
        this.after(this.#durableAtMs - net.nowMs, run);
      },
    };
    return {
      silenceMs,
      clock: { monotonicMs: () => net.nowMs, soon: (run: () => void) => this.after(0, run) } as ManualClock,
      boots: { holds: ({ number, id }: Boot) => this.directory.boots[number - 1]?.id === id } as BootList,
      memory: memory as unknown as BootStore,
      replicated: () => undefined,
      isMember: () => true,
      isConnected: (_, id) => id !== "" && net.isLinked(this, net.byId(id)),
      send: (_, id, message) => net.send(this, net.byId(id), message),
      hangUp: (_, id) => close(id),
      ended: () => {},
      admitted: (nodeId, { id }) => {
        say(`admitted ${id}`);
        for (const other of net.processes) if (other.nodeId === nodeId && other.id !== id) close(other.id);
      },
      refused: (_, id) => {
        say(`refused ${id}`);
        this.after(100, () => close(id));
      },
      waits: () => say("is told to wait"),
      isDuplicate: () => {},
    };
  }
}

const nameOf = (one: Process, other: Process) =>
  one.id < other.id ? `${one.id} ${other.id}` : `${other.id} ${one.id}`;

export class AdmissionNet {
  readonly clock = new ManualClock();
  readonly prng: Prng;
  readonly processes: Process[] = [];
  /** Lines such as "m refused a". */
  readonly log: string[] = [];
  /** The longest times of a message, a sync, and the pause before a dial. */
  delayMs = 3;
  syncMs = 6;
  dialMs = 100;
  isLost: (from: Process, to: Process, message: BootMessage) => boolean = () => false;
  /** For each open link: when the last message of each side arrives. */
  readonly #links = new Map<string, Map<Process, number>>();
  readonly #cuts = new Set<string>();
  readonly #dialsAtMs = new Map<string, number>();

  constructor(seed = 1) {
    this.prng = new Prng(seed);
  }

  get nowMs(): number {
    return this.clock.monotonicMs();
  }

  byId(id: string): Process {
    return this.processes.find((each) => each.id === id)!;
  }

  start(
    nodeId: string,
    id: string,
    directory: Directory = { boots: [], index: 50, known: new Map() },
  ): Process {
    const process = new Process(this, nodeId, id, directory);
    for (const other of this.processes) this.#dialLater(process, other);
    this.processes.push(process);
    const every = (ms: number, run: () => void) => {
      run();
      process.after(ms, () => every(ms, run));
    };
    process.after(this.prng.int(0, 50), () => every(50, () => process.admission.tick()));
    process.after(0, () => every(10, () => this.#dialAll(process)));
    return process;
  }

  isLinked(one: Process, other: Process): boolean {
    return this.#links.has(nameOf(one, other));
  }

  send(from: Process, to: Process, message: BootMessage): boolean {
    const link = this.#links.get(nameOf(from, to));
    if (link === undefined || this.isLost(from, to, message)) return link !== undefined;
    link.set(from, Math.max(link.get(from) ?? 0, this.nowMs + this.prng.int(0, this.delayMs)) + 0.01);
    to.after(link.get(from)! - this.nowMs, () => {
      if (this.#links.get(nameOf(from, to)) === link) to.admission.heard(from.nodeId, from.id, message);
    });
    return true;
  }

  /** Closes the link. The two processes dial again soon. */
  close(one: Process, other: Process): void {
    if (this.#links.delete(nameOf(one, other))) this.#dialLater(one, other);
  }

  cut(one: Process, other: Process): void {
    this.#cuts.add(nameOf(one, other));
    this.close(one, other);
  }

  heal(one: Process, other: Process): void {
    this.#cuts.delete(nameOf(one, other));
  }

  kill(process: Process): void {
    process.isUp = false;
    for (const other of this.processes) this.close(process, other);
  }

  /** Ends a process whose connections stay open and silent. */
  powerOff(process: Process): void {
    process.isUp = false;
  }

  #dialLater(one: Process, other: Process): void {
    this.#dialsAtMs.set(nameOf(one, other), this.nowMs + this.prng.int(0, this.dialMs));
  }

  #dialAll(from: Process): void {
    for (const to of this.processes) {
      if (from.nodeId === to.nodeId || !to.isUp || to.pausedUntilMs > this.nowMs) continue;
      const name = nameOf(from, to);
      if (this.#links.has(name) || this.#cuts.has(name) || this.#dialsAtMs.get(name)! > this.nowMs) continue;
      if (from.admission.refusalOf(to.nodeId, to.id) ?? to.admission.refusalOf(from.nodeId, from.id))
        continue;
      this.#links.set(name, new Map());
      from.admission.met(to.nodeId, to.start);
      to.admission.met(from.nodeId, from.start);
    }
  }
}
