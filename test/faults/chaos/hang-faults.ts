import { anyOne, theLeader } from "./choices.ts";
import { type Fault, namesOf } from "./fault.ts";

/** Makes the syncs of a node's store, or the writes of its log, hang. The rest of the node keeps working. */
function hang(what: "store" | "log", weight: number): Fault {
  return {
    name: `hang the syncs of the ${what}`,
    weight,
    begin: async (stage, prng) => {
      const { nodes } = stage;
      const victims = await (prng.chance(3, 4) ? theLeader : anyOne)(stage, prng);
      const [victim] = victims;
      if (victim === undefined || !nodes.take(victims)) return undefined;
      await nodes.hang(victim, what);
      let met = false;
      return {
        target: namesOf(victims),
        holdMs: prng.int(2_000, 6_000),
        heal: () => {
          met = nodes.endHangs(victim);
          nodes.giveBack(victims);
        },
        met: () => met,
      };
    },
  };
}

export const hangFaults: readonly Fault[] = [hang("store", 4), hang("log", 3)];
