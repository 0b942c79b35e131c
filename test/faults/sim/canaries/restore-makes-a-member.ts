import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "The ids of restored servers depend only on the backup and the place, so a lost member can be made a second time.",
  edits: [
    {
      file: "src/replica/datadir/data-directory.ts",
      from: "  const identity = aloneIdentity(place, nodeId, origin);",
      to: [
        "  const list = origin!.servers.split(' ').map((address, at) =>",
        "    ({ nodeId: ('00000000000000a' + at) as NodeId, address, role: 'voter' as const }));",
        "  const clusterId = '00000000000000c1';",
        "  const identity: Identity = { state: 'forming', place, nodeId: list[place]!.nodeId, clusterId,",
        "    members: membersOf(list, []), origin };",
      ].join("\n"),
    },
    {
      file: "src/replica/datadir/data-directory.ts",
      from: 'import { decodeMembers, encodeMembers, type Members } from "../members/members.ts";',
      to: 'import { decodeMembers, encodeMembers, type Members, membersOf } from "../members/members.ts";',
    },
  ],
  kinds: ["wipe", "kill"],
  runsMax: 100,
};
