import { expect, test } from "bun:test";
import { parse } from "yaml";

const rules: { alert: string; expr: string; for: string }[] = parse(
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
