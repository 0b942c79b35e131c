// Goal: the alerts of a standby fire when they should, and only then. Method: promtool evaluates them on given series.
import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { isStandbyLagging } from "../../../src/api/conditions.ts";
import { installDebianPackages } from "../../support/processes/install.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { checkAlerts } from "./health-surfaces.ts";

afterAll(cleanUp);

/** Each series keeps its value for 20 minutes. Two series with the same labels are two members. */
const cases = [
  [
    undefined,
    ["lag_seconds{}", 0.5],
    ["lag_seconds{}", 900],
    ['role{role="following"}', 1],
    ['role{role="fenced"}', 0],
  ],
  [undefined, ['seen_lag_seconds{standby="a"}', 0.5], ['seen_lag_seconds{standby="a"}', 900]],
  [
    undefined,
    ['trouble{kind="unreachable"}', 1],
    ['trouble{kind="halted"}', 0],
    ['trouble{kind="two primaries"}', 0],
  ],
  ["KvraftStandbyLagging", ["lag_seconds{}", 40], ["lag_seconds{}", 41]],
  ["KvraftStandbyMissing", ['seen_lag_seconds{standby="a"}', 0.5], ['seen_lag_seconds{standby="b"}', 40]],
  ["KvraftStandbyHalted", ['trouble{kind="halted"}', 1], ['trouble{kind="halted"}', 0]],
  ["KvraftStandbyHalted", ['trouble{kind="diverged"}', 1]],
  ["KvraftTwoPrimaries", ['trouble{kind="two primaries"}', 1]],
  ["KvraftFenced", ['role{role="fenced"}', 1]],
];

test("each trouble of a standby fires its own alert, and one late member fires none", async () => {
  const { root } = await installDebianPackages("prometheus");
  const tests = cases.map(([alert, ...series]) => ({
    interval: "1m",
    input_series: series.flatMap(([name, value], at) =>
      [
        [`standby_${name}`, value],
        [
          'condition{code="StandbyLagging"}',
          Number(name === "lag_seconds{}" && isStandbyLagging(1000 * value)),
        ],
      ].map(([each, sample]) => ({
        series: `kvraft_${each.replace("{", `{job="kvraft",instance="${at}",`)}`,
        values: `${sample}+0x20`,
      })),
    ),
    promql_expr_test: [
      {
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
        eval_time: "20m",
        exp_samples: alert === undefined ? [] : [{ labels: `{alertname="${alert}"}`, value: 1 }],
      },
    ],
  }));
  const path = join(temporaryDirectory(), "tests.yml");
  writeFileSync(path, JSON.stringify({ rule_files: [resolve("ops/monitoring/alerts.yml")], tests }));
  const { stdout, stderr, exitCode } = Bun.spawnSync([join(root, "usr/bin/promtool"), "test", "rules", path]);
  expect(exitCode, `${stdout}${stderr}`).toBe(0);
}, 600_000);

test("the alerts that read a condition fire only while it holds", async () => {
  const promtool = join((await installDebianPackages("prometheus")).root, "usr/bin/promtool");
  const values = {
    ...{ backup_age: 121, backup_interval: 60, backup_lag: 16, backup_continuous: 5 },
    ...{ backup_gap_age: 1, standby_lag: 11 },
  };
  const figures = Object.entries(values).map(([name, value]) => ["", `kvraft_${name}_seconds`, "", value]);
  const alerts = ["BackupOld", "BackupLagging", "BackupGap", "StandbyLagging"].map((name) => `Kvraft${name}`);
  const withConditions = (value) => [
    ...figures,
    ...["BackupOverdue", "BackupLagging", "BackupGap", "StandbyLagging"].map((code) => [
      "",
      "kvraft_condition",
      `code="${code}"`,
      value,
    ]),
  ];
  expect(checkAlerts(promtool, withConditions(1), alerts, alerts)).toBe("");
  expect(checkAlerts(promtool, withConditions(0), alerts, [])).toBe("");
}, 600_000);
