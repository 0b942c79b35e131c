import * as clients from "./clients.ts";
import * as disks from "./disks.ts";
import * as failovers from "./failovers.ts";
import * as leaders from "./leaders.ts";
import * as members from "./members.ts";
import * as networks from "./networks.ts";
import * as purges from "./purges.ts";
import * as rejoins from "./rejoins.ts";
import * as snapshots from "./snapshots.ts";
import * as successors from "./successors.ts";

export const stories = {
  ...clients,
  ...disks,
  ...failovers,
  ...leaders,
  ...members,
  ...networks,
  ...purges,
  ...rejoins,
  ...snapshots,
  ...successors,
};
