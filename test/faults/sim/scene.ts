import { assert } from "../../../src/lib/assert.ts";
import type { Operation } from "../history/operation.ts";
import type { EventLoop } from "./event-loop.ts";
import type { Incidents } from "./incidents.ts";
import type { Loss, Losses } from "./losses.ts";
import type { Happening } from "./plan.ts";
import type { SimClient } from "./sim-client.ts";
import type { SimMachine } from "./sim-machine.ts";
import type { CutMode } from "./sim-net.ts";
import type { Simulation } from "./simulation.ts";

/** Directs the first phase of a world. It may return a function that checks the end of the run. */
export type Script = (scene: Scene, machines: readonly SimMachine[]) => (() => void) | undefined;

type Named = { readonly name: string };

const stepMsMax = 40_000;
/** The duration of an incident that lasts until the script has ended. */
export const forEver = 3_600_000;

/** The steps of a script. A step lets virtual time pass until its situation has arisen, and throws if it does not arise. */
export class Scene {
  readonly #loop: EventLoop;
  readonly #incidents: Incidents;
  readonly #losses: Losses | undefined;
  readonly #lines: string[] = [];
  #onLine: ((line: string) => void) | undefined;

  constructor(
    readonly world: Simulation,
    loop: EventLoop,
    incidents: Incidents,
    losses: Losses | undefined,
  ) {
    [this.#loop, this.#incidents, this.#losses] = [loop, incidents, losses];
    const { onLine } = world.trace;
    world.trace.onLine = (line) => {
      onLine?.(line);
      this.#lines.push(line);
      this.#onLine?.(line);
    };
  }

  until(what: string, condition: () => unknown, msMax = stepMsMax): void {
    this.#loop.until(what, msMax, () => Boolean(condition()));
  }

  wait(ms: number): void {
    let isOver = false;
    this.world.timeline.after(ms, undefined, () => (isOver = true));
    this.until("time passes", () => isOver, ms);
  }

  /** Waits for the next such line of the trace. `atOnce` runs in the middle of the event that writes it. */
  see(pattern: RegExp, atOnce = (): void => {}): void {
    this.#onLine = (line) => {
      if (!pattern.test(line)) return;
      this.#onLine = undefined;
      atOnce();
    };
    this.until(`the trace shows ${pattern}`, () => this.#onLine === undefined);
  }

  /** Returns how many such lines the trace has had since the script began. */
  count(pattern: RegExp): number {
    return this.#lines.filter((line) => pattern.test(line)).length;
  }

  begin(happening: Happening): void {
    this.#incidents.begin({ atMs: Math.round(this.world.timeline.nowMs), ...happening });
  }

  /** Returns false if the loss would destroy more than its kind means to, and so does not happen. */
  lose(kind: Loss["kind"], { place }: SimMachine, more: Partial<Loss> = {}): boolean {
    return this.#losses!.begin({ atMs: 0, kind, target: place, chance: 0, downMs: 0, ...more });
  }

  /** The machine starts in an event, so that all promises of its start settle in it. */
  start(machine: SimMachine): void {
    this.world.timeline.after(0, undefined, () => machine.start());
  }

  join(machine: SimMachine, via: SimMachine): void {
    [machine.joinVia, machine.isSpare] = [via.address, false];
    this.start(machine);
  }

  stateOf(machine: SimMachine) {
    return this.world.coreOf(machine).getState();
  }

  /** Makes the machine the leader, and waits until all that run have its log. */
  elect(machine: SimMachine): void {
    this.put();
    this.awaitInStep();
    if (!machine.isLeader) this.begin({ kind: "transfer", to: machine.place });
    this.until(`${machine.name} leads`, () => machine.isLeader);
    this.wait(500);
    this.put();
    this.awaitInStep();
  }

  awaitInStep(): void {
    const running = this.world.machines.filter(({ isUp }) => isUp);
    this.until("all servers are members", () => running.every(({ holdsNode }) => holdsNode));
    const commit = Math.max(...running.map((each) => this.stateOf(each).commit));
    this.until("all have caught up", () => running.every((each) => this.stateOf(each).applied >= commit));
  }

  /** Cuts both directions between two groups of machines or clients. */
  cut(one: readonly Named[], other: readonly Named[], mode: CutMode = "drop"): void {
    for (const a of one)
      for (const b of other) {
        this.world.net.cut(a.name, b.name, mode);
        this.world.net.cut(b.name, a.name, mode);
      }
  }

  /** Begins an operation on the key k1. Returns a function that waits for its outcome. */
  send(client: SimClient, operation: "get" | "put", bytes = 200): () => Operation["outcome"] {
    const value = operation === "put" ? client.newValue(bytes) : undefined;
    let done: Operation | undefined;
    this.world.timeline.after(0, undefined, () => {
      void client.run({ operation, key: "k1", value }).then((ended) => (done = ended));
    });
    return () => {
      this.until(`the ${operation} of ${client.name} ends`, () => done);
      return done.outcome;
    };
  }

  put(client = this.world.clients.at(-1), bytes?: number): void {
    assert(this.send(client, "put", bytes)() === "ok", `a put of ${client.name} succeeds`);
  }

  get(client: SimClient): void {
    assert(this.send(client, "get")() === "ok", `a get of ${client.name} succeeds`);
  }

  putUntil(what: string, condition: () => unknown, bytes?: number): void {
    for (let puts = 0; !condition(); puts++) {
      assert(puts < 500, `${what}, within ${puts} puts`);
      this.put(undefined, bytes);
      this.wait(20);
    }
  }

  /** Writes until these machines have compacted their logs, so that a node at `index` needs a snapshot. */
  compactBeyond(index: number, machines: readonly SimMachine[], bytes?: number): void {
    const isCompacted = () => machines.every((each) => this.stateOf(each).firstIndex > index + 1);
    this.putUntil(`the logs begin after entry ${index + 1}`, isCompacted, bytes);
  }
}
