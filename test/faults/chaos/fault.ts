import type { Prng } from "../../../src/env/prng.ts";
import type { Links } from "./links.ts";
import type { Nodes } from "./nodes.ts";

/** The parts of the cluster that a fault can change. */
export interface Stage {
  readonly nodes: Nodes;
  readonly links: Links;
  readonly clientCount: number;
}

/** A fault that has begun. */
export interface Begun {
  /** The nodes that the fault hits, as text. */
  readonly target: string;
  /** The length of the fault, in ms. After it, `heal` is called once. */
  readonly holdMs: number;
  readonly heal: () => void | Promise<void>;
  /** Whether the fault had an effect. It is called after `heal`. A fault without this function always has an effect. */
  readonly met?: () => boolean;
}

/** A kind of fault. */
export interface Fault {
  readonly name: string;
  /** How often the fault is drawn, relative to the others in its menu. */
  readonly weight: number;
  /** Starts the fault. Returns undefined when there is no node that it could hit now. */
  readonly begin: (stage: Stage, prng: Prng) => Promise<Begun | undefined>;
}

/** Chooses the nodes that a fault hits. It returns only nodes that no other fault holds, or none. */
export type Choice = (stage: Stage, prng: Prng) => Promise<readonly number[]>;

export function namesOf(indexes: readonly number[]): string {
  if (indexes.length === 0) return "nobody";
  const numbers = indexes.map((index) => index + 1).join(", ");
  return indexes.length === 1 ? `node ${numbers}` : `nodes ${numbers}`;
}
