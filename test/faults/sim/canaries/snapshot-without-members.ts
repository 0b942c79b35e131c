import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A node that has installed a snapshot does not use the members in it.",
  edits: [
    {
      file: "src/replica/replica.ts",
      from: 'import { KnownMembers } from "./members/known-members.ts";',
      to: `import { KnownMembers } from "./members/known-members.ts";
import { noMembers } from "./members/members.ts";`,
    },
    {
      file: "src/replica/replica.ts",
      from: "    this.driver.applier.installed(this.members.stored);",
      to: "    this.driver.applier.installed(noMembers);",
    },
  ],
  runsMax: 50,
};
