import { expect, test } from "bun:test";
import { parse } from "yaml";
import { judgeCluster } from "../../../src/api/cluster-health.ts";
import { checksOf, conditionCodes, judge, ruleFor, thresholds } from "../../../src/api/conditions.ts";
import { nodeStatusOf } from "../../../src/api/status.ts";
import { verdictOn } from "../../../src/cli/status/health.ts";
import { healthOf } from "../../../web/cluster/health.ts";

const codesOf = (conditions) => conditions.map(({ code }) => code);
const judged = (observed) => judge({ found: {}, knowsLeader: true, ...observed });
const failing = (probe, conditions, role = "primary") =>
  checksOf(probe, conditions, role).flatMap(({ name, isOk }) => (isOk ? [] : name));
const nodeOf = (address, fields) =>
  nodeStatusOf(
    address,
    JSON.stringify({ nodeId: address, role: "follower", term: 2, leader: "a:1", ...fields }),
  );
const stalled = (part, ms) => ({ stalledMs: { loop: 0, log: 0, store: 0, apply: 0, [part]: ms } });
const backup = (fields) => ({ backup: { everyMs: 1000, ageMs: 0, continuousMs: 100, lagMs: 0, ...fields } });

test.each([
  ["Behind", (more) => ({ age: { ms: 5_000 + more, electionMaxMs: 2_000 } })],
  ["Behind", (more) => ({ age: { ms: 8_000 + more, electionMaxMs: 4_000 } })],
  ["LogHung", (more) => stalled("log", 59_999 + more)],
  ["StoreHung", (more) => stalled("store", 59_999 + more)],
  ["StandbyLagging", (more) => ({ standby: { role: "following", lagMs: 10_000 + more } })],
  ["BackupOverdue", (more) => backup({ ageMs: 2_000 + more })],
  ["BackupLagging", (more) => backup({ lagMs: 300 + more })],
  ["BackupGap", (more) => backup({ gap: "f is gone", gapAgeMs: 86_400_000 - more })],
])("%s begins at its threshold", (code, observe) => {
  expect([0, 1].map((more) => codesOf(judged(observe(more))).includes(code))).toEqual([false, true]);
});

test("a condition that fails a probe also fails health, and only a hanging disk fails liveness", () => {
  const failers = (probe) =>
    conditionCodes.filter((code) => failing(probe, judged({ found: { [code]: "x" } })).length > 0);
  expect(failers("live")).toEqual(["LogHung", "StoreHung"]);
  expect(failers("primary").filter((code) => ruleFor(code).severity !== "error")).toEqual([]);
  expect(failers("primary")).toEqual(expect.arrayContaining([...failers("ready"), "StandbyMisconfigured"]));
  expect(failing("primary", [], "following")).toEqual(["primary"]);
});

test("a probe does not quote a seed, whose message may name a key", () => {
  const conditions = judged({ found: { Seeding: "The key secret is too long" } });
  expect(JSON.stringify(checksOf("ready", conditions, "primary"))).not.toContain("secret");
});

test("the command and the console judge followers by the age of their data, and not by a count of entries", () => {
  const followers = ["b:1", "c:1"].map((address) => ({
    nodeId: address,
    address,
    role: "voter",
    lag: 20_000,
  }));
  const verdicts = (Behind) => {
    const conditions = judged({ found: { Behind } });
    const nodes = [
      nodeOf("a:1", { role: "leader", followers }),
      nodeOf("b:1", { conditions }),
      nodeOf("c:1", { conditions }),
    ];
    return [verdictOn(nodes).health, healthOf({ self: "", nodes }, undefined).text];
  };
  expect(verdicts(undefined)).toEqual(["healthy", "3 of 3 healthy"]);
  expect(verdicts("Its data is old")).toEqual(["degraded", "1 of 3 healthy"]);
});

test("a code or a severity of a newer server counts, unless it is a warning", () => {
  const healthWith = (severity) =>
    judgeCluster([nodeOf("a:1", { role: "leader", conditions: [{ code: "constructor", severity }] })]).health;
  expect(["warning", "error", "fatal"].map(healthWith)).toEqual(["healthy", "degraded", "degraded"]);
});

test("a member of another term, and a cut-off member's outdated role, are shown with their addresses", () => {
  const followers = ["b:1", "c:1"].map((address) => ({ nodeId: address, address }));
  const fenced = {
    standby: { role: "fenced" },
    conditions: judged({ found: { Fenced: "It is fenced" } }),
    term: 1,
  };
  const nodes = [nodeOf("a:1", { role: "leader", followers }), nodeOf("b:1", {}), nodeOf("c:1", fenced)];
  expect(verdictOn(nodes).problems).toEqual([
    "c:1: It is fenced",
    "c:1: This member has not joined the present term",
  ]);
});

test("the manual lists every condition with its effect, and each remedy's page exists", async () => {
  const manual = await Bun.file("docs/reference/monitoring.md").text();
  const section = manual.slice(manual.indexOf("## Conditions"), manual.indexOf("## Health checks"));
  const listed = [...section.matchAll(/^\| (`[A-Z].*?) \| (.*?) \|/gm)].flatMap(([, codes, effect]) =>
    codes.match(/\w+/g).map((code) => `${code} ${effect.replaceAll("`", "")}`),
  );
  const effectOf = ({ live, ready, severity }) =>
    live ? `/livez ${live}` : ready ? `/readyz ${ready}` : severity === "error" ? "health" : "nothing";
  expect(listed.sort()).toEqual(conditionCodes.map((code) => `${code} ${effectOf(ruleFor(code))}`).sort());
  for (const { remedy } of conditionCodes.map(ruleFor)) {
    expect(remedy).not.toContain("leader");
    const [, path, anchor] = /(docs\/[\w/-]+\.md)(?:#([\w-]+))?/.exec(remedy) ?? [];
    const text = path && (await Bun.file(path).text()).toLowerCase().replace(/[^\w#\n -]/g, "");
    if (anchor) expect(text.replaceAll(" ", "-"), remedy).toContain(`#-${anchor}\n`);
  }
});

test("the alerts name only codes that exist, and the one threshold that they repeat is the same", async () => {
  const { rules } = parse(await Bun.file("ops/monitoring/alerts.yml").text()).groups[0];
  const named = rules.flatMap(({ expr }) =>
    [...expr.matchAll(/code=~?"(.*?)"/g)].flatMap(([, all]) => all.split("|")),
  );
  expect(named).toContain("StandbyLagging");
  expect(named.filter((code) => !conditionCodes.includes(code))).toEqual([]);
  expect(rules.find(({ alert }) => alert === "KvraftStandbyMissing").expr).toEndWith(
    `> ${thresholds.standbyLagMs / 1000}`,
  );
});
