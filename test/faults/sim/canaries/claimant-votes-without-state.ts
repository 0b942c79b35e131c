import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A member that was added as a voter becomes one with its claim.",
  edits: [
    {
      file: "src/replica/members/reservation.ts",
      from: `profile), claimant };`,
      to: `profile), claimant, role: record.wantsVote ? "incoming" : "learner" };`,
    },
  ],
  kinds: ["join"],
  hasReservations: true,
  runsMax: 30,
};
