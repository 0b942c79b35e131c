import { medianOf } from "../data-cluster.ts";
import { type Aim, printAims, printTable, rounded } from "../markdown.ts";
import type { Figures, Run, System } from "./systems.ts";

/** Most aims are set for this number of clients. */
export const mainClients = 64;

interface Sample extends Run, Figures {
  readonly name: System["name"];
  /** The memory of all nodes at the end of the run. */
  readonly megabytes: number;
}

type Field = keyof Figures | "megabytes";

export class Report {
  readonly samples: Sample[] = [];
  /** For each round: a synced write, plus a round trip to a process that syncs a write. */
  readonly floorsMs: number[] = [];
  readonly #systems: readonly System[];

  constructor(systems: readonly System[]) {
    this.#systems = systems;
  }

  print(runs: readonly Run[]): void {
    if (runs.some(({ clients }) => clients === mainClients)) this.#printSummary();
    const fields = ["perSecond", "p50Ms", "p99Ms", "worstMs", "serverCpuUs", "clientCpuUs"] as const;
    printTable(
      ["clients", "", "", "per s", "p50, ms", "p99, ms", "worst, ms", "servers, us", "load, us"],
      runs.flatMap(({ kind, clients }) =>
        this.#systems.map(({ name }) => [
          clients,
          `${kind}s`,
          name,
          ...fields.map((field) => this.#median(name, kind, field, clients)),
        ]),
      ),
    );
    printAims(this.#aims());
  }

  #printSummary(): void {
    printTable(
      [
        `${mainClients} clients`,
        "puts/s",
        "p99 of puts, ms",
        "gets/s",
        "processor per put, all nodes, us",
        "memory, MB",
      ],
      this.#systems.map(({ name, title }) => [
        title,
        this.#median(name, "put", "perSecond"),
        this.#median(name, "put", "p99Ms"),
        this.#median(name, "get", "perSecond"),
        this.#median(name, "put", "serverCpuUs"),
        this.#median(name, "put", "megabytes"),
      ]),
    );
  }

  #aims(): Aim[] {
    const ratio = (peer: Sample["name"], kind: Run["kind"], field: Field, clients = mainClients) =>
      this.#median("kvraft", kind, field, clients) / this.#median(peer, kind, field, clients);
    const rivals = this.#systems.filter(({ name }) => name !== "kvraft" && !name.startsWith("redis"));
    const lead = (clients: number) =>
      -largest(rivals.map(({ name }) => -ratio(name, "put", "perSecond", clients)));
    const ours = this.samples.filter(({ name, clients }) => name === "kvraft" && clients === mainClients);
    const extraStopMs = (sample: Sample) => sample.stopMs! - sample.idleStopMs!;
    const floorMs = medianOf(this.floorsMs, (ms) => ms);
    const idleMs = rounded(this.#median("kvraft", "put", "idleStopMs"));
    return [
      ["puts, times dragonboat's", ratio("dragonboat", "put", "perSecond"), "at least", 1.3],
      ["puts, times etcd's", ratio("etcd", "put", "perSecond"), "at least", 8],
      ["gets, times dragonboat's", ratio("dragonboat", "get", "perSecond"), "at least", 2.5],
      ["gets, times etcd's", ratio("etcd", "get", "perSecond"), "at least", 8],
      ["p99 of puts, times dragonboat's", ratio("dragonboat", "put", "p99Ms"), "at most", 1.5],
      [
        `longest stop of an event loop, ms more than an idle process (${idleMs} ms)`,
        medianOf(
          ours.filter(({ kind }) => kind === "put"),
          extraStopMs,
        ),
        "at most",
        30,
      ],
      ["the same in the worst round", largest(ours.map(extraStopMs)), "at most", 30],
      ["memory of three nodes (PSS), MB", this.#median("kvraft", "put", "megabytes"), "at most", 300],
      ["the same in the worst round", largest(ours.map(({ megabytes }) => megabytes)), "at most", 300],
      ["8 clients: puts, times the best other store with consensus", lead(8), "at least", 1],
      ["1,000 clients: puts, times the best other store with consensus", lead(1000), "at least", 1],
      ["1,000 clients: p99 of puts, times etcd's", ratio("etcd", "put", "p99Ms", 1000), "at most", 1],
      [
        `1 client: p50 of puts, times two syncs and a round trip (${rounded(floorMs)} ms)`,
        this.#median("kvraft", "put", "p50Ms", 1) / floorMs,
        "at most",
        1.3,
      ],
    ];
  }

  /** NaN when the figure was not measured. */
  #median(name: Sample["name"], kind: Run["kind"], field: Field, clients = mainClients): number {
    const samples = this.samples.filter(
      (each) => each.name === name && each.kind === kind && each.clients === clients,
    );
    return medianOf(samples, (sample) => sample[field]!);
  }
}

function largest(numbers: readonly number[]): number {
  return numbers.length === 0 ? Number.NaN : Math.max(...numbers);
}
