import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { operations } from "../../../src/client/kv-client.ts";
import { namedTestsOf, problemsOf } from "../../faults/named-tests.ts";
import { onStage } from "./stage.ts";

test(
  "the sample of leases and locks in docs/javascript.md runs",
  onStage(async ({ client }) => {
    const [, code] = /^## Leases, locks.*?```js\n(.*?)```/ms.exec(
      readFileSync("docs/javascript.md", "utf8"),
    )!;
    const run = new Function("client", "operations", "console", `return (async () => { ${code} })();`);
    const printed: unknown[] = [];
    await run(client, operations, { log: (value: unknown) => printed.push(value) });
    expect(printed).toEqual([expect.any(Number), "10.0.0.7:9090", "Released"]);
    expect(await Array.fromAsync(client.scan(), ({ keyText }) => keyText)).toEqual([
      "reports",
      "result",
      "token",
    ]);
  }),
);

test("each of the twelve troubles in COORDINATION.md names tests that exist", () => {
  const rows = [
    ...readFileSync("test/faults/COORDINATION.md", "utf8").matchAll(/^\| (\d+) \| .+ \| .+ \| (.+) \|$/gm),
  ];
  expect(rows.filter(([, , tests]) => namedTestsOf(tests!).length > 0)).toHaveLength(12);
  expect(rows.flatMap(([, id, tests]) => problemsOf(id!, tests!))).toEqual([]);
});
