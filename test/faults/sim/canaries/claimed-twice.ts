import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A second empty directory claims the id that another one has claimed.",
  edits: [
    {
      file: "src/service/members/joins.ts",
      from: `reservationFor(members.inForce, profile)`,
      to: `(members.inForce.list.find((each) => each.claimant && sharesPeerUrl(each, profile)) ?? reservationFor(members.inForce, profile))`,
    },
    {
      file: "src/replica/members/reservation.ts",
      from: `[...members.list, learner]`,
      to: `[...members.list.filter((each) => each !== reservation), learner]`,
    },
  ],
  kinds: ["join"],
  hasReservations: true,
  runsMax: 30,
};
