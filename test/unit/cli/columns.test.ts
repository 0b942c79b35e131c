import { expect, test } from "bun:test";
import { alignColumns } from "../../../src/cli/output/columns.ts";

test("columns are aligned by the width that a terminal gives to each character", () => {
  const rows = ["東京", "e\u0301", "abc"].map((name) => [name, "1"]);
  expect(alignColumns(rows)).toBe("東京  1\ne\u0301     1\nabc   1\n");
});
