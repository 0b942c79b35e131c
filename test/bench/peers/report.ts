import { median } from "../store/report.ts";
import { type Figure, printFigures, printTable, rounded, withSpread } from "../support/markdown.ts";
import type { Figures, Run, System } from "./systems.ts";

/** Most ratios are for this number of clients. */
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
          ...fields.map((field) => withSpread(this.#rounds(name, kind, field, clients))),
        ]),
      ),
    );
    printFigures(this.#figures());
  }

  #printSummary(): void {
    printTable(
      [
        `${mainClients} clients`,
        "puts/s",
        "p99 of puts, ms",
        "gets/s",
        "CPU per put, all nodes, us",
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

  #figures(): Figure[] {
    const ratio = (peer: Sample["name"], kind: Run["kind"], field: Field, clients = mainClients) =>
      this.#median("kvraft", kind, field, clients) / this.#median(peer, kind, field, clients);
    const rivals = this.#systems.filter(({ name }) => name !== "kvraft" && !name.startsWith("redis"));
    const lead = (clients: number) =>
      -largest(rivals.map(({ name }) => -ratio(name, "put", "perSecond", clients)));
    const ours = this.samples.filter(({ name, clients }) => name === "kvraft" && clients === mainClients);
    const floorMs = median(this.floorsMs) ?? Number.NaN;
    return [
      ["puts, times dragonboat's", ratio("dragonboat", "put", "perSecond")],
      ["puts, times etcd's", ratio("etcd", "put", "perSecond")],
      ["gets, times dragonboat's", ratio("dragonboat", "get", "perSecond")],
      ["gets, times etcd's", ratio("etcd", "get", "perSecond")],
      ["p99 of puts, times dragonboat's", ratio("dragonboat", "put", "p99Ms")],
      ["memory of three nodes (PSS), MB", this.#median("kvraft", "put", "megabytes")],
      ["the same in the worst round", largest(ours.map(({ megabytes }) => megabytes))],
      ["8 clients: puts, times the best other store with consensus", lead(8)],
      ["1,000 clients: puts, times the best other store with consensus", lead(1000)],
      ["1,000 clients: p99 of puts, times etcd's", ratio("etcd", "put", "p99Ms", 1000)],
      [
        `1 client: p50 of puts, times two syncs and a round trip (${rounded(floorMs)} ms)`,
        this.#median("kvraft", "put", "p50Ms", 1) / floorMs,
      ],
    ];
  }

  /** NaN when the figure was not measured. */
  #median(name: Sample["name"], kind: Run["kind"], field: Field, clients = mainClients): number {
    return median(this.#rounds(name, kind, field, clients)) ?? Number.NaN;
  }

  #rounds(name: Sample["name"], kind: Run["kind"], field: Field, clients: number): number[] {
    const samples = this.samples.filter(
      (each) => each.name === name && each.kind === kind && each.clients === clients,
    );
    return samples.map((sample) => sample[field]!);
  }
}

function largest(numbers: readonly number[]): number {
  return numbers.length === 0 ? Number.NaN : Math.max(...numbers);
}
