import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A node looks for a moved member only at the address in the list of members.",
  edits: [
    {
      file: "src/replica/members/member-addresses.ts",
      from: "    if (isAddress && this.#book.found(member, address)) this.#changed();",
      to: "    if (isAddress && address === member.address) this.#changed();",
    },
  ],
  kinds: ["swap", "move"],
  runsMax: 100,
};
