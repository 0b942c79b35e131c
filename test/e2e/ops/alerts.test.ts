import { expect, test } from "bun:test";
import { parse } from "yaml";

const rules: { alert: string; expr: string; for: string; annotations: { runbook?: string } }[] = parse(
  await Bun.file("ops/monitoring/alerts.yml").text(),
).groups[0].rules;

test("one short burst fires no alert on a rate, because each window is shorter than the wait", () => {
  const windows = rules.flatMap((rule) =>
    [...rule.expr.matchAll(/rate\(\w+\[(\d+)m\]/g)].map(([, minutes]) => ({
      ...rule,
      minutes: Number(minutes),
    })),
  );
  expect(windows.length).toBeGreaterThan(10);
  expect(windows.filter((rule) => !(rule.minutes < Number(rule.for.replace(/m$/, ""))))).toEqual([]);
});

test("the runbook of an alert is a section of the manual", async () => {
  const runbooks = rules.flatMap(({ annotations }) => annotations.runbook ?? []);
  expect(runbooks.length).toBeGreaterThan(20);
  for (const runbook of runbooks) {
    const [path, anchor] = runbook.split("#");
    expect((await Bun.file(path).text()).toLowerCase()).toContain(`## ${anchor.replaceAll("-", " ")}\n`);
  }
});
