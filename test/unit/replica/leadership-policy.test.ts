// Goal: the policy keeps its invariants for all its inputs, and in a whole cluster it comes to rest with a leader.
// Method: enumeration. Voters are interchangeable, so each combination is tried in one order.
import { expect, test } from "bun:test";
import { allFaults, decide } from "../../../src/replica/leadership/policy.ts";

const idsOf = (count) => ["a", "b", "c", "d", "e"].slice(0, count);
const configurationOf = (count) => ({ incoming: idsOf(count), outgoing: [], learners: [] });

/** Yields each choice of `count` of the items, with repetitions and without regard to the order. */
function* combinations(items, count, from = 0) {
  if (count === 0) return yield [];
  for (let at = from; at < items.length; at++)
    for (const rest of combinations(items, count - 1, at)) yield [items[at], ...rest];
}

/** Returns an object for each choice of one value for each field. */
const productOf = (fields) =>
  Object.entries(fields).reduce(
    (all, [name, values]) => all.flatMap((each) => values.map((value) => ({ ...each, [name]: value }))),
    [{}],
  );

const both = [false, true];
const singleFaults = allFaults.map((fault) => [fault]);
const faultPairs = [...combinations(allFaults, 2)].filter(([one, other]) => one !== other);
const allFaultSets = Array.from({ length: 2 ** allFaults.length }, (_, bits) =>
  allFaults.filter((_, at) => bits & (1 << at)),
);
const cannotCommit = ["retired", "disk-full", "replication-blocked"];
const cannotAnswer = ["retired", "corrupt", "source-unreachable"];

/** For a leader's fault, the fact that shows a voter to be free of it. */
const evidenceOf = {
  "disk-full": "hasMoreSpace",
  "command-too-large": "hasMoreSpace",
  "source-unreachable": "reachesSource",
  "forwarding-blocked": "acceptsRequests",
};

function isFit(voter, fault) {
  const isKnown =
    voter.report === "fresh" ||
    fault === "replication-blocked" ||
    (fault === "forwarding-blocked" && voter.report === "lost");
  return (
    voter.isHeard && isKnown && voter[evidenceOf[fault]] !== false && !voter.faults.includes("disk-full")
  );
}

/** Returns all that a leader can know of a voter. Of the evidence, only the given facts vary. */
function votersWith(reported, facts) {
  const reports = [
    ...reported.map((faults) => ({ report: "fresh", faults })),
    ...["lost", "stale"].map((report) => ({ report, faults: [] })),
  ];
  const fields = productOf({ isHeard: both, ...Object.fromEntries(facts.map((fact) => [fact, both])) });
  return reports.flatMap((report) => fields.map((each) => ({ match: 1, ...report, ...each })));
}

/** Returns the invariant that the decision breaks, if any. */
function violationOf(situation) {
  const { faults, voters, configuration, isBackingOff, isTurnOver } = situation;
  const { action, fault, to } = decide(situation);
  const fitFor = (each) => voters.filter((voter) => isFit(voter, each));
  const hasQuorum = (each) => fitFor(each).length > configuration.incoming.length / 2;
  const mayGo = (each) =>
    (cannotAnswer.includes(each) || hasQuorum(each)) &&
    (!isBackingOff || ["retired", "disk-full"].includes(each));
  const successorsFor = (each) => fitFor(each).filter((voter) => voter.faults.length === 0);
  const mustStepDown = (each) =>
    each === "replication-blocked" || (cannotCommit.includes(each) && isTurnOver);
  if (action === "stay")
    return faults.some((each) => mayGo(each) && (mustStepDown(each) || successorsFor(each).length > 0))
      ? "a leader with a fault gives way if it can"
      : undefined;
  if (!faults.includes(fault)) return "only a fault ends a leadership";
  if (!mayGo(fault)) return "a leader that can answer needs a quorum of fit voters, and backs off";
  if (action === "step down")
    return mustStepDown(fault) ? undefined : "a leader that can commit needs a successor";
  return successorsFor(fault).some(({ id }) => id === to) ? undefined : "a successor is known to be fit";
}

test.each([
  [2, allFaultSets, [[], ...singleFaults, ["unknown"]]],
  [3, [[], ...singleFaults, ...faultPairs], [[], ...singleFaults]],
  [5, [[], ...singleFaults], [[], ["corrupt"], ["disk-full"]]],
])("each decision of a leader of %d members keeps the invariants", (count, faultSets, reported) => {
  const [configuration, others] = [configurationOf(count), idsOf(count).slice(1)];
  const timers = productOf({ isBackingOff: both, isTurnOver: both });
  const actions = new Set();
  for (const faults of faultSets) {
    const facts = [...new Set(faults.flatMap((fault) => evidenceOf[fault] ?? []))];
    for (const chosen of combinations(votersWith(reported, facts), count - 1)) {
      const voters = chosen.map((voter, at) => ({ ...voter, id: others[at] }));
      for (const { isBackingOff, isTurnOver } of timers) {
        const situation = { configuration, isLeader: true, faults, voters, isBackingOff, isTurnOver };
        const violation = violationOf(situation);
        if (violation !== undefined) throw new Error(`${violation}: ${JSON.stringify(situation)}`);
        actions.add(decide(situation).action);
      }
    }
  }
  expect([...actions].sort()).toEqual(["stay", "step down", "transfer"]);
});

test("only a member that cannot commit abstains, and none does once nobody else has won", () => {
  for (const { faults, isLeaderless } of productOf({ faults: allFaultSets, isLeaderless: both })) {
    const abstains = !isLeaderless && faults.some((fault) => cannotCommit.includes(fault));
    expect(decide({ isLeader: false, faults, isLeaderless }).action).toBe(abstains ? "abstain" : "stay");
  }
});

/** Returns what the member `leader` knows in a cluster whose members have these faults, or are down. */
function situationIn(cluster, leader, areReportsLost) {
  const ids = idsOf(cluster.length);
  const voters = cluster.map((faults, at) => ({
    id: ids[at],
    isHeard: faults !== "down",
    match: 1,
    // What stops the requests to a member may stop the reports too.
    ...(faults === "down" || (areReportsLost && cluster[leader].includes("forwarding-blocked"))
      ? { report: "lost", faults: [] }
      : // A member finds that a command does not fit only while it leads.
        { report: "fresh", faults: faults.filter((fault) => fault !== "command-too-large") }),
    hasMoreSpace: !faults.includes("disk-full") && !faults.includes("command-too-large"),
    acceptsRequests: !faults.includes("forwarding-blocked"),
    reachesSource: !faults.includes("source-unreachable"),
  }));
  const configuration = configurationOf(cluster.length);
  return { configuration, isLeader: true, faults: cluster[leader], voters: voters.toSpliced(leader, 1) };
}

test.each([
  [2, allFaultSets],
  [3, [[], ...singleFaults, ...faultPairs]],
  [5, [[], ...singleFaults]],
])("the leadership never circles among %d members, even without a back-off", (count, faultSets) => {
  let transfers = 0;
  for (const cluster of combinations([...faultSets, "down"], count))
    for (const { first, areReportsLost } of productOf({ first: [...cluster.keys()], areReportsLost: both })) {
      if (cluster[first] === "down") continue;
      for (const leaders = [first]; ; transfers++) {
        const { to } = decide(situationIn(cluster, leaders.at(-1), areReportsLost));
        if (to === undefined) break;
        const next = idsOf(count).indexOf(to);
        if (leaders.includes(next)) throw new Error(`${leaders} circle in ${JSON.stringify(cluster)}`);
        leaders.push(next);
      }
    }
  expect(transfers).toBeGreaterThan(0);
});

test("the successor has the most entries, unless a transfer to it has just failed", () => {
  const situation = situationIn([["corrupt"], [], []], 0);
  situation.voters[1].match = 2;
  expect(decide(situation).to).toBe("c");
  expect(decide({ ...situation, failedTarget: "c" }).to).toBe("b");
});

test("in a joint configuration, the others must be a quorum of both halves", () => {
  const situation = situationIn([["forwarding-blocked"], [], []], 0);
  const configuration = { ...situation.configuration, outgoing: ["a", "b"] };
  expect([decide(situation).action, decide({ ...situation, configuration }).action]).toEqual([
    "transfer",
    "stay",
  ]);
});
