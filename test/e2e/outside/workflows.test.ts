import { afterAll, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { root } from "../page-shell.ts";
import { cleanUp } from "../processes.ts";
import { condaPrograms, run } from "./programs.ts";

afterAll(cleanUp);

test("actionlint finds no mistake in the workflows, nor shellcheck in their scripts", async () => {
  const programs = await condaPrograms("actionlint", "shellcheck");
  const files = readdirSync(`${root}/.github/workflows`).map((name) => `.github/workflows/${name}`);
  expect(files).not.toBeEmpty();
  const command = [`${programs}/actionlint`, `-shellcheck=${programs}/shellcheck`, ...files];
  expect(await run(command, { cwd: root })).toEqual({ status: 0, stdout: "", stderr: "" });
});
