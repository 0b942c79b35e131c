import { expect, test } from "bun:test";
import { KvraftError, LostDirectory, NodeRemoved } from "../../../src/lib/error.ts";
import { nextStep, stepAfter } from "../../../src/server/start/next-step.ts";

const [own, other] = [5001, 5002].map((port) => ({ host: "127.0.0.1", port }));
const settingsOf = ({ join = undefined, others = [other], ...config } = {}) => ({
  config: { servers: [own, ...others], me: 0, ...config },
  join,
  others,
});
const rejoin = { perDay: 3 };
const holding = (state, more = {}) => ({ identity: { state, ...more } });
const setAside = { ...holding("alone"), mark: { stage: "empty", clusterId: "c1", oldId: "n1" } };
const corrupt = new KvraftError("CORRUPTION", "a file is corrupt");
const lost = new LostDirectory({ action: "use it", problem: "it is a copy" });
const existing = { membership: { state: "existing" } };

test.each([
  ["a founder runs, also with --join", holding("formed"), { join: other }, { kind: "run" }],
  ["a member that has joined runs", holding("joined"), {}, { kind: "run" }],
  ["an empty directory forms", holding("alone"), {}, { kind: "form" }],
  ["--join names the server to ask", holding("alone"), { join: other }, { kind: "join", via: [other] }],
  ["--join needs another server", holding("alone"), { join: own, others: [] }, { kind: "refuse" }],
  ["an existing cluster is joined", holding("alone"), existing, { kind: "join", needsReservation: true }],
  ["a restored directory forms", holding("alone", { origin: {} }), existing, { kind: "form" }],
  ["a repair names its predecessor", setAside, { rejoin }, { clusterId: "c1", rejoin: { oldId: "n1" } }],
  ["without rejoin, the mark does not count", setAside, {}, { kind: "form" }],
  ["a loss ends the start", { loss: corrupt }, {}, { kind: "refuse", error: corrupt }],
  ["with rejoin, a loss needs approval", { loss: corrupt }, { rejoin }, { kind: "ask" }],
  ["approval needs another server", { loss: corrupt }, { rejoin, others: [] }, { kind: "refuse" }],
  [
    "a restore has no member to repair",
    { loss: corrupt, old: { origin: {} } },
    { rejoin },
    { kind: "refuse" },
  ],
])("%s", (_, contents, settings, step) => {
  expect(nextStep(contents, settingsOf(settings))).toMatchObject(step);
});

test("a server that finds its cluster formed needs a reserved member, or the setting rejoin", () => {
  const stepWith = (settings) => nextStep(holding("alone"), settingsOf(settings), "c1");
  expect(stepWith({})).toMatchObject({ clusterId: "c1", isLate: true, needsReservation: true });
  expect(stepWith({ rejoin })).toMatchObject({ needsReservation: false, rejoin: { mayBeNew: false } });
});

const removed = new NodeRemoved("it was removed");
const waits = { membership: { whenRemoved: "wait" } };

test.each([
  ["end", removed, {}, {}],
  ["await reservation", removed, {}, waits],
  ["nothing", removed, { isStopping: true }, waits],
  ["end", corrupt, {}, {}],
  ["ask", corrupt, {}, { rejoin }],
  ["end until repair", corrupt, { isStopping: true }, { rejoin }],
  ["begin anew", corrupt, { isGone: true }, { rejoin }],
  ["end", corrupt, { directory: "open" }, { rejoin }],
  ["ask", lost, { directory: "open" }, { rejoin }],
  ["free space", new KvraftError("NO_SPACE", "the disk is full"), {}, { rejoin }],
])("%s follows error %#", (step, error, situation, settings) => {
  expect(stepAfter(error, { directory: "running", ...situation }, settingsOf(settings))).toBe(step);
});
