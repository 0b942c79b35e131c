import { expect, test } from "bun:test";
import { SmallerVoters } from "../../../../src/replica/space/smaller-voters.ts";

const megabyte = 1_000_000;

/** A leader that offers 1,280 MB. Each follower has 10 MB for new data, and a unit of a 128th of its offer. */
function leading(...offers: number[]) {
  const diskOf = (id, offer) => ({
    fileSystems: [
      {
        id,
        holds: "data",
        offeredBytes: offer * megabyte,
        freeBytes: 15 * megabyte,
        reservedBytes: 5 * megabyte,
        writableBytes: 10 * megabyte,
      },
    ],
  });
  const all = new Map(
    ["b", "c"].map((id, at) => [id, { report: { applied: 5, disk: diskOf(id, offers[at]) } }]),
  );
  const [last, down] = [{ index: 9 }, new Set()];
  const configuration = { incoming: ["a", "b", "c"], outgoing: [], learners: [] };
  const raft = {
    isLeader: true,
    term: 1,
    configuration,
    get lastIndex() {
      return last.index;
    },
  };
  const replica = {
    late: () => replica,
    raft,
    identity: { nodeId: "a" },
    peers: { isMet: (id) => !down.has(id) },
    space: { status: diskOf("a", 1280) },
    driver: { applied: last },
  };
  const voters = new SmallerVoters(replica, { all, refresh() {} });
  const verdictsOn = (...megabytes) => {
    voters.tick(0);
    return megabytes.map((each) => voters.verdictOn("data", each * megabyte));
  };
  voters.tick(0);
  return { voters, raft, all, down, verdictsOn };
}

test("a smaller voter limits the leader only while the quorum needs it", () => {
  const { down, verdictsOn } = leading(128, 1200);
  expect(verdictsOn(100)).toEqual(["now"]);
  down.add("c");
  expect(verdictsOn(14, 15)).toEqual(["now", "never"]);
});

test("admitted commands narrow the window until a quorum has reported them", () => {
  const { voters, all, verdictsOn } = leading(128, 128);
  voters.admitted(8 * megabyte);
  expect(voters.verdictOn("data", 4 * megabyte)).toBe("soon");
  expect(verdictsOn(3, 4)).toEqual(["now", "soon"]);
  all.get("b").report.applied = 9;
  expect(verdictsOn(4)).toEqual(["now"]);
});

test("a leader that is elected again does not wait for its discarded entries", () => {
  const { voters, raft, verdictsOn } = leading(128, 128);
  voters.admitted(11 * megabyte);
  expect(verdictsOn(1)).toEqual(["soon"]);
  raft.term = 3;
  expect(verdictsOn(1)).toEqual(["now"]);
});
