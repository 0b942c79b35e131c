import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A member admits a copy of a directory, although the other members still count the original.",
  edits: [
    {
      file: "src/replica/boots/admission.ts",
      from: "    if (admitted !== undefined && !releasedBy.has(member))",
      to: "    if (false)",
    },
    {
      file: "src/replica/boots/admission.ts",
      from: 'if (applicant?.phase !== "members") return send(',
      to: "if (true) return send(",
    },
    {
      file: "src/replica/boots/admission.ts",
      from: "const isOpen = !this.#nodes.get(nodeId)?.releasedBy.has(from);",
      to: "const isOpen = false;",
    },
  ],
  kinds: ["copy-beside"],
  isStatic: true,
  runsMax: 30,
};
