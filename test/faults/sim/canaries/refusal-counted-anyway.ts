import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "Members count the votes and acknowledgements of a process that they have refused, because its directory was set back.",
  edits: [
    {
      file: "src/replica/boots/admission.ts",
      from: "    return this.#nodes.get(nodeId)?.admitted?.boot.id === bootId;",
      to: "    return bootId.length > 0 && nodeId.length > 0;",
    },
    {
      file: "src/replica/boots/admission.ts",
      from: "    return refused?.bootId === bootId ? refused.text : undefined;",
      to: '    return refused?.bootId === "" ? refused.text : undefined;',
    },
    {
      file: "src/replica/boots/admission.ts",
      from: "    this.#options.refused(nodeId, boot.id, text);",
      to: "",
    },
  ],
  kinds: ["set-back"],
  isStatic: true,
  runsMax: 20,
};
