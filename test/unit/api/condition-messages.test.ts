// Goal: each observation gives its condition, with a message that has the figures, and each condition has its effects.
import { expect, test } from "bun:test";
import {
  alarmsOf,
  checksOf,
  conditionCodes,
  judge,
  messagesOf,
  ruleFor,
  withoutInhibited,
} from "../../../src/api/conditions.ts";

const judged = (observed) => judge({ found: {}, knowsLeader: true, ...observed });
const holding = (...codes) => judged({ found: Object.fromEntries(codes.map((code) => [code, code])) });
const linesOf = (conditions) => conditions.map(({ code, message }) => `${code}: ${message}`);
const codesWith = (isWanted) => conditionCodes.filter((code) => isWanted(ruleFor(code)));
const stalled = (part, ms) => ({ stalledMs: { loop: 0, log: 0, store: 0, apply: 0, [part]: ms } });
const backup = (fields) => ({ backup: { everyMs: 1000, ageMs: 0, ...fields } });
const troubled = (kind) => ({ standby: { role: "following", trouble: { kind, text: kind } } });
const reserved = [{ address: "b:1" }];

test.each(
  [
    [{}],
    [backup({})],
    [{ standby: { role: "fenced", lagMs: 60_000 }, reserved }],
    [{ knowsLeader: false }, /^NoQuorum: This member has no quorum/],
    [{ age: { ms: "unknown" } }, /^Behind: .*not caught up/],
    [{ age: { ms: 6000.4, electionMaxMs: 1 } }, /^Behind: .* 6000 ms out of date/],
    [{ uncommitted: { ms: 4999, electionMaxMs: 2000 } }],
    [{ uncommitted: { ms: 9000, electionMaxMs: 5000 } }],
    [{ uncommitted: { ms: 5000, electionMaxMs: 2000 } }, /^CommitStalled: Writes wait.* 5000 ms/],
    [stalled("loop", 1), /^EventLoopStalled: The event loop .* 1 ms/],
    [stalled("apply", 7), /^ApplyStalled: One command .* 7 ms/],
    [stalled("log", 60_000), /^LogStalled: A write of the log .* 60000 ms/, /^LogHung: A write/],
    [stalled("store", 60_000), /^StoreStalled: The store .* 60000 ms/, /^StoreHung: The store/],
    [troubled("unreachable"), /^SourceUnreachable: unreachable/],
    [troubled("halted"), /^StandbyHalted: halted/],
    [troubled("diverged"), /^StandbyDiverged: diverged/],
    [troubled("two primaries"), /^SplitBrain: two primaries/],
    [{ standby: { role: "following", lagMs: 12_000 } }, /^StandbyLagging: .* 12.* behind/],
    [{ standby: { role: "following" }, reserved }, /^StandbyIncomplete: b:1: has not joined/],
    [{ standby: { role: "following", isPromoting: true } }, /^Promoting: A promotion/],
    [{ sourceAlarms: [{ name: "NOSPACE" }] }, /^SourceFull: .*NOSPACE.*add data/],
    [
      { sourceAlarms: [{ name: "CORRUPT" }, { name: "NOSPACE" }] },
      /^SourceFull/,
      /^SourceCorrupt: .*CORRUPT.*all/,
    ],
    [backup({ lacksKey: true }), /^BackupKeyMissing: .*encryption key/],
    [backup({ problem: "full" }), /^BackupFailed: .*: full/],
    [backup({ rotationProblem: "denied" }), /^RetentionFailed: .*: denied/],
    [backup({ ageMs: 3000 }), /^BackupOverdue: .* 3s/],
    [backup({ lagMs: 4000, continuousMs: 100 }), /^BackupLagging: .* 4s/],
    [backup({ gap: "gone", gapAgeMs: 5000 }), /^BackupGap: .* 5s ago: gone/],
    [backup({ fork: "copy", forkAgeMs: 6000 }), /^BackupForked: .* 6s ago: copy/],
    [backup({ testFailure: "differs" }), /^RestoreTestFailed: .*: differs/],
    [backup({ testSkipped: "large" }), /^RestoreTestSkipped: .*: large/],
  ].map(([observed, ...lines]) => [JSON.stringify(observed), observed, lines]),
)("%s", (_, observed, lines) => {
  expect(linesOf(judged(observed))).toEqual(lines.map((line) => expect.stringMatching(line)));
});

test.each(["ReplicationBlocked", "ForwardingBlocked"])("%s fails only the readiness of a primary", (code) => {
  const failed = (probe, role) =>
    checksOf(probe, holding(code), role).flatMap(({ name, isOk }) => (isOk ? [] : [name]));
  expect(failed("ready", "primary")).toEqual(["leader"]);
  expect([failed("live", "primary"), failed("started", "primary"), failed("ready", "following")]).toEqual([
    [],
    [],
    [],
  ]);
});

test("each condition has a remedy that begins a sentence", () => {
  for (const { code, remedy } of holding(...conditionCodes, "OtherError", "OtherWarning"))
    expect(remedy, code).toMatch(/^[A-Z]\w+ /);
});

test.each([
  ["NoQuorum", "Forming Joining Seeding Rejoining TwoClusters MembersRefused VotersMissing"],
  ["CommitStalled", "ReplicationBlocked LogStalled LogHung OverQuota DiskFull"],
  ["Behind", "NoQuorum TakingOver"],
  ["LogStalled", "LogHung"],
  ["StoreStalled", "StoreHung"],
  ["DiskLow", "DiskFull"],
  ["CannotForward", "StandbyMisconfigured SourceUnreachable StandbyHalted StandbyDiverged StandbyLagging"],
  ["SourceCorrupt", "StandbyHalted"],
  ["StandbyLagging", "SourceUnreachable StandbyHalted StandbyDiverged"],
  ["BackupFailed", "BackupKeyMissing"],
])("%s is not shown beside %s", (code, causes) => {
  const hides = (other) => !withoutInhibited(holding(code, other)).some((shown) => shown.code === code);
  expect(conditionCodes.filter(hides)).toEqual(causes.split(" "));
});

test("older clients get no message twice: not the hidden ones, and not those that they read from other fields", () => {
  const conditions = holding("LogStalled", "LogHung", "Promoting", "StandbyWarning");
  expect([messagesOf(conditions, "error"), messagesOf(conditions, "warning")]).toEqual([
    ["LogHung"],
    ["StandbyWarning"],
  ]);
  expect(messagesOf([], "error")).toBeUndefined();
  expect(codesWith(({ isImplied, topic }) => isImplied && topic !== "backup").join(" ")).toBe(
    "Stopping NoQuorum TakingOver Behind StandbyLagging StandbyIncomplete Promoting",
  );
  expect(codesWith(({ topic, isImplied }) => topic === "backup" && isImplied)).toEqual(
    conditionCodes.filter((code) => /^(Backup|Retention|RestoreTest)/.test(code)),
  );
});

test("the conditions of a whole cluster are shown once, under their topic", () => {
  const sharedOf = (wanted) => codesWith(({ isShared, topic }) => isShared && topic === wanted).join(" ");
  expect(sharedOf("standby")).toBe(
    "Fenced SourceFull SourceCorrupt SourceUnreachable StandbyHalted StandbyDiverged SplitBrain StandbyLagging " +
      "StandbyIncomplete Promoting",
  );
  expect(sharedOf("backup")).toBe(
    "BackupOverdue BackupLagging BackupGap BackupForked RestoreTestFailed RestoreTestSkipped",
  );
});

test("a failed check has a reason, which is the message unless that may name a key", () => {
  const reasonsOf = (probe, code, role = "primary") =>
    checksOf(probe, holding(code), role).flatMap(({ name, reason }) =>
      reason === "" ? [] : `${name}: ${reason}`,
    );
  expect(reasonsOf("live", "LogHung")).toEqual(["log: LogHung"]);
  expect(reasonsOf("ready", "Joining")).toEqual(["member: This server is no member of a cluster yet"]);
  expect(reasonsOf("ready", "Seeding")).toEqual(["member: This server is seeding a standby"]);
  expect(reasonsOf("ready", "NoQuorum")).toEqual(["leader: This node knows no leader"]);
  expect(reasonsOf("ready", "Fenced", "fenced")).toEqual(["role: This cluster is fenced"]);
  expect(reasonsOf("primary", "StandbyMisconfigured")).toEqual(["primary: This cluster takes no writes"]);
  expect(reasonsOf("primary", "SplitBrain")).toEqual([]);
  const namesOf = (probe) =>
    checksOf(probe, [], "primary")
      .map(({ name }) => name)
      .join(" ");
  expect(namesOf("live")).toBe("log store");
  expect(namesOf("ready")).toBe("running member leader caught-up loop log store apply role");
});

test("an alarm of the source fails health too, and liveness sees only the alarm of its own cluster", () => {
  const conditions = holding("SourceFull", "SourceCorrupt", "SplitBrain");
  expect(alarmsOf("ready", conditions, false)).toEqual(["NOSPACE", "CORRUPT"]);
  expect([alarmsOf("live", conditions, false), alarmsOf("live", conditions, true)]).toEqual([
    [],
    ["NOSPACE"],
  ]);
  expect(codesWith(({ alarm, severity }) => alarm && severity !== "error")).toEqual([]);
});

const mib = 1024 * 1024;
const fileSystem = (fields) => ({
  ...{ holds: "both", totalBytes: 1000 * mib, freeBytes: 100 * mib, reservedBytes: 10 * mib },
  ...{ offeredBytes: 500 * mib, writableBytes: 90 * mib, ...fields },
});
const diskLines = (fileSystems, fields = {}) => {
  const sizes = { storeBytes: 300 * mib, logBytes: 200 * mib, pinnedBytes: 0 };
  return linesOf(judged({ disk: { fileSystems: fileSystems.map(fileSystem), ...sizes, ...fields } }));
};

test.each([
  ["a tenth of the member's space", { totalBytes: 10_000 * mib, offeredBytes: 5000 * mib }, 500 * mib],
  ["256 MiB", { totalBytes: 10_000 * mib }, 256 * mib],
  ["a tenth of a small disk", {}, 100 * mib],
])("a disk is low below %s", (_, fields, bytes) => {
  const counts = [bytes, bytes - 1].map((writableBytes) => diskLines([{ ...fields, writableBytes }]).length);
  expect(counts).toEqual([0, 1]);
});

test("the blocks for root do not delay the warning, and a reserve that is taken is named with its bytes", () => {
  expect(diskLines([{ writableBytes: 150 * mib, freeBytes: 90 * mib, rootBytes: 60 * mib }])).toHaveLength(1);
  // This is one of three members on a disk that keeps much for root.
  expect(diskLines([{ writableBytes: 300 * mib, freeBytes: 600 * mib, rootBytes: 300 * mib }])).toEqual([]);
  expect(diskLines([{}], { isFull: true, missingBytes: 3 * mib })[0]).toEndWith(
    ". The reserve is taken, so deleting keys helps only once 3.0MiB are freed",
  );
});

test("a disk's message names the scarcest file system, and what takes its space", () => {
  const free = "100.0MiB of 1000.0MiB free, 10.0MiB reserved for deletions and compaction";
  const [log, store] = [{ holds: "log", writableBytes: mib }, { holds: "store" }];
  expect(diskLines([{}], { oldDirectories: ["a", "b"] })).toEqual([
    `DiskLow: The disk is nearly full: ${free}; store 300.0MiB, log 200.0MiB, other files 400.0MiB, among them a, b`,
  ]);
  for (const both of [
    [log, store],
    [store, log],
  ])
    expect(diskLines(both)).toEqual([
      `DiskLow: The disk of the log is nearly full: ${free}; log 200.0MiB, other files 700.0MiB`,
    ]);
  expect(diskLines([store], { pinnedBytes: 50 * mib })[0]).toEndWith(
    "; store 300.0MiB, snapshots and backups 50.0MiB, other files 550.0MiB",
  );
  expect(diskLines([{ lacksInodes: true }], { isFull: true, isLeftBehind: true })[0]).toBe(
    "DiskFull: The disk is full, and the cluster goes on without this member: it has no free inodes",
  );
  expect(diskLines([], { isFull: true, snapshotBytes: 30 * mib })).toEqual([
    "DiskFull: The disk is full, and the cluster refuses new data: a write has found no space",
    expect.stringMatching(/^NoSpaceForSnapshot: .* 30\.0MiB/),
  ]);
});
