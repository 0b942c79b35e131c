import type { Proxies } from "../../e2e/proxied-cluster.ts";
import type { FrameProxy, Weather } from "../../e2e/proxy.ts";
import { PacketFilter } from "./packet-filter.ts";

/**
 * The connections that a node or a client opens to a node. A node sends to a peer only on connections that it has opened
 * itself.
 */
export interface Link {
  readonly from: { readonly kind: "node" | "client"; readonly index: number };
  readonly to: number;
  readonly proxy: FrameProxy;
}

/** Returns the effect of a fault on a link, or undefined when there is none. */
export type Rule = (link: Link) => Weather | undefined;

/** The directions in which a link drops all packets, seen from the side that opens the connection. */
export type Silence = "both" | "out" | "in";
export type SilenceRule = (link: Link) => Silence | undefined;

/** All frames are dropped. */
export const cut: Weather = { lossPercent: 100, delayPercent: 0, delayMsMin: 0, delayMsMax: 0 };

/** Separates some nodes from the others, in both directions. Clients can still reach all nodes. */
export function cutOff(nodes: readonly number[]): Rule {
  return ({ from, to }) =>
    from.kind === "node" && nodes.includes(from.index) !== nodes.includes(to) ? cut : undefined;
}

/** All links of the cluster and its clients. When several faults hit a link, the worst one counts. */
export class Links {
  readonly #links: Link[] = [];
  readonly #rules = new Set<Rule>();
  readonly #silences = new Set<SilenceRule>();
  /** Undefined when this machine cannot drop packets. Then the proxies freeze instead. */
  readonly #filter = PacketFilter.open();

  /** Adds the links between a new server and the older ones. */
  addNode(place: number, { rows }: Proxies): void {
    for (let other = 0; other < place; other++) {
      this.#add({ kind: "node", index: other }, place, rows[other]![place]!);
      this.#add({ kind: "node", index: place }, other, rows[place]![other]!);
    }
  }

  addClient(index: number, to: number, proxy: FrameProxy): void {
    this.#add({ kind: "client", index }, to, proxy);
  }

  /** Applies a rule to the links. The returned function ends it. */
  impose(rule: Rule): () => void {
    this.#rules.add(rule);
    this.#apply();
    return () => {
      this.#rules.delete(rule);
      this.#apply();
    };
  }

  /** Drops all packets of some links. The returned function ends this. */
  silence(rule: SilenceRule): () => void {
    this.#silences.add(rule);
    this.#applySilences();
    return () => {
      this.#silences.delete(rule);
      this.#applySilences();
    };
  }

  /** The number of dropped packets, or of pieces that frozen proxies have delayed. */
  get silenced(): number {
    const kept = this.#links.reduce((sum, { proxy }) => sum + proxy.keptBack, 0);
    return kept + (this.#filter?.dropped ?? 0);
  }

  /** Closes the connections of some links, like a reset. Returns their number. */
  reset(concerns: (link: Link) => boolean): number {
    let count = 0;
    for (const link of this.#links) if (concerns(link)) count += link.proxy.reset();
    return count;
  }

  get framesLost(): number {
    return this.#links.reduce((sum, { proxy }) => sum + proxy.dropped, 0);
  }

  get framesDelayed(): number {
    return this.#links.reduce((sum, { proxy }) => sum + proxy.delayed, 0);
  }

  #add(from: Link["from"], to: number, proxy: FrameProxy): void {
    this.#links.push({ from, to, proxy });
    this.#apply();
    if (this.#silences.size > 0) this.#applySilences();
  }

  #applySilences(): void {
    const to: number[] = [];
    const from: number[] = [];
    for (const link of this.#links) {
      const silences = [...this.#silences].map((rule) => rule(link)).filter((each) => each !== undefined);
      const { port } = link.proxy;
      const isOut = silences.some((silence) => silence !== "in");
      const isIn = silences.some((silence) => silence !== "out");
      if (isOut) to.push(port);
      if (isIn) from.push(port);
      if (this.#filter === undefined) link.proxy.isFrozen = isOut || isIn;
    }
    this.#filter?.setSilent({ to, from });
  }

  #apply(): void {
    for (const link of this.#links) {
      let weather: Weather | undefined;
      for (const rule of this.#rules) weather = worse(weather, rule(link));
      link.proxy.weather = weather;
    }
  }
}

function worse(one: Weather | undefined, other: Weather | undefined): Weather | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  return {
    lossPercent: Math.max(one.lossPercent, other.lossPercent),
    delayPercent: Math.max(one.delayPercent, other.delayPercent),
    delayMsMin: Math.max(one.delayMsMin, other.delayMsMin),
    delayMsMax: Math.max(one.delayMsMax, other.delayMsMax),
  };
}
