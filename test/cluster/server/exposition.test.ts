import { expect, test } from "bun:test";
import { parse } from "yaml";
import { Histogram } from "../../../src/lib/histogram.ts";
import { by, Exposition } from "../../../src/server/monitor/exposition.ts";
import { isReady } from "../../support/simulated/scrape.ts";
import { World } from "../../support/simulated/world.ts";

const openMetrics = "application/openmetrics-text";

test.each([
  [undefined, "text/plain"],
  ["*/*", "text/plain"],
  [`${openMetrics};version=1.0.0;q=0.5,text/plain;version=0.0.4;q=0.3,*/*;q=0.1`, openMetrics],
  [`text/plain, ${openMetrics}; q=0.5`, "text/plain"],
  [`${openMetrics};q=0`, "text/plain"],
  [`${openMetrics};q=x,,;`, "text/plain"],
])("Accept %p chooses %s", (accept, type) => {
  expect(new Exposition(accept).contentType).toStartWith(type);
});

test("the two formats name a counter's family differently, and escape labels", () => {
  const [text, open] = [new Exposition(), new Exposition(openMetrics)];
  for (const out of [text, open])
    out.counter("a_total", "Help.", by("b", { '"\\\n': 2, unknown: undefined }));
  const sample = 'kvraft_a_total{b="\\"\\\\\\n"} 2\n';
  expect(text.body).toBe(`# HELP kvraft_a_total Help.\n# TYPE kvraft_a_total counter\n${sample}`);
  expect(open.body).toBe(`# HELP kvraft_a Help.\n# TYPE kvraft_a counter\n${sample}# EOF\n`);
});

test("the buckets of a histogram are in seconds, add up, and include their bounds", () => {
  const histogram = new Histogram();
  histogram.add(1, 3);
  histogram.add(20_000);
  const out = new Exposition();
  out.histogram("a_seconds", "Help.", histogram);
  for (const end of ['"0.0005"} 0', '"0.001"} 3', '"10.0"} 3', '"+Inf"} 4', "_sum 20.003", "_count 4"])
    expect(out.body).toContain(`${end}\n`);
});

test("every metric in the dashboard, the alert rules and the manual exists, and no family comes twice", async () => {
  const world = new World(1);
  world.start();
  await world.until(() => world.machines.every(isReady), "it is ready");
  const { body } = world.leader!.server!.monitor.scrape(openMetrics);
  const suffixes: Record<string, string[]> = {
    gauge: [""],
    counter: ["_total"],
    histogram: ["", "_bucket", "_sum", "_count"],
  };
  const families = [...body.matchAll(/^# TYPE (\S+) (\S+)$/gm)];
  expect(new Set(families.map(([, name]) => name)).size).toBe(families.length);
  const names = new Set(
    families.flatMap(([, name, type]) => suffixes[type!]!.map((suffix) => name + suffix)),
  );
  for (const path of [
    "ops/monitoring/dashboard.json",
    "ops/monitoring/alerts.yml",
    "docs/monitoring.md",
    "docs/reference/monitoring.md",
  ]) {
    const named = (await Bun.file(path).text()).match(/\bkvraft_\w+/g)!;
    expect(named).toContain("kvraft_has_leader");
    expect(named.filter((name) => !names.has(name))).toEqual([]);
  }
  for (const [, name] of families) {
    expect(body).toMatch(new RegExp(`^# HELP ${name} \\S.*\\.$`, "m"));
    expect(name).not.toMatch(/_(ms|milliseconds|[kmg]i?b|percent)(_|$)/);
  }
  expect(body).not.toMatch(/ (NaN|-?Infinity|undefined)$/m);
});

test("the dashboard and the alert rules can be read, and each panel and rule is complete", async () => {
  const { panels } = await Bun.file("ops/monitoring/dashboard.json").json();
  const charts = panels.filter(({ type }: { type: string }) => type !== "row");
  expect(charts.length).toBeGreaterThan(10);
  for (const { title, targets } of charts) expect(targets[0].expr, title).toMatch(/kvraft/);
  const [{ rules }] = parse(await Bun.file("ops/monitoring/alerts.yml").text()).groups;
  // Users route and silence alerts by their names, so a released name stays.
  const released = `
    MemberDown MemberUnreachable InsufficientMembers NoLeader NotReady FrequentLeaderChanges FailedRequests
    ManyFailedRequests SlowRequests SlowPeer FailedProposals SlowLogSync VerySlowLogSync SlowCommits Stall
    DiskNearlyFull QuotaNearlyFull QuotaExceeded FastGrowth MuchGarbage FewDescriptors ClockOffset BackupOld
    BackupLagging BackupGap BackupForked RestoreTestFailed RestoreTestSkipped BackupRotationFails
    StandbyLagging StandbyMissing StandbyHalted StandbyNeedsAction TwoPrimaries Fenced RevocationListExpires
    CertificateExpires RejoinWaits Rejoined Damaged NotScrubbed`;
  expect(rules.map(({ alert }) => alert)).toEqual(
    expect.arrayContaining(released.match(/\w+/g).map((name) => `Kvraft${name}`)),
  );
  const text = expect.any(String);
  for (const rule of rules)
    expect(rule).toMatchObject({
      ...{ alert: text, expr: text, labels: { severity: text } },
      annotations: { summary: text, description: text },
    });
});
