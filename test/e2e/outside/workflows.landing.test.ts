import { afterAll, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { parse } from "yaml";
import { root } from "../page-shell.ts";
import { cleanUp, temporaryDirectory } from "../processes.ts";
import { condaPrograms, outputOf, run } from "./programs.ts";

afterAll(cleanUp);

test("actionlint finds no mistake in the workflows, nor shellcheck in their scripts", async () => {
  const programs = await condaPrograms("actionlint", "shellcheck");
  const files = readdirSync(`${root}/.github/workflows`).map((name) => `.github/workflows/${name}`);
  expect(files).not.toBeEmpty();
  const command = [`${programs}/actionlint`, `-shellcheck=${programs}/shellcheck`, ...files];
  expect(await run(command, { cwd: root })).toEqual({ status: 0, stdout: "", stderr: "" });
});

test("shellcheck finds no mistake in the scripts of a release", async () => {
  const programs = await condaPrograms("actionlint", "shellcheck");
  const files = [...new Bun.Glob("ops/release/**/*.sh").scanSync(root)].filter(
    (file) => !file.endsWith("common.sh"),
  );
  const command = [`${programs}/shellcheck`, "--external-sources", "--source-path=ops/release", ...files];
  expect(await run(command, { cwd: root })).toEqual({ status: 0, stdout: "", stderr: "" });
});

const workflow = async (name) => parse(await Bun.file(`${root}/.github/workflows/${name}.yml`).text());

test("each part of make test-release runs each night, and before a release is published", async () => {
  const { on, jobs } = await workflow("long");
  const parts = await outputOf(["make", "-s", "--eval", "parts: ; @echo $(RELEASE_PARTS)", "parts"], {
    cwd: root,
  });
  expect(jobs["test-release"].strategy.matrix.part).toEqual(parts.trim().split(" "));
  expect(on.schedule).not.toBeEmpty();
  expect((await workflow("release")).jobs).toMatchObject({
    "long-check": { uses: "./.github/workflows/long.yml" },
    publish: { if: expect.stringContaining("&& needs.long-check.result == 'success' &&") },
  });
});

test("the release keeps only the archive for macOS that has passed its smoke test", async () => {
  const { jobs } = await workflow("release");
  const step = jobs.publish.steps.find(({ name }) => name?.includes("macOS"));
  const cwd = `${temporaryDirectory()}/${step["working-directory"]}`;
  const targets = ["darwin-arm64", "darwin-x64", "linux-x64"];
  for (const target of targets) await Bun.write(`${cwd}/kvraft-1.2.3-${target}.tar.gz`, target);
  await Bun.write(
    `${cwd}/TARGETS.txt`,
    targets.map((target) => `${target}  for the commands; not started\n`).join(""),
  );
  await outputOf(["bash", "-ec", `sha256sum *.gz > SHA256SUMS; mkdir ../passed-darwin-arm64\n${step.run}`], {
    cwd,
  });
  const kept = ["kvraft-1.2.3-darwin-arm64.tar.gz", "kvraft-1.2.3-linux-x64.tar.gz"];
  expect(readdirSync(cwd).sort()).toEqual(["SHA256SUMS", "TARGETS.txt", ...kept]);
  expect((await Bun.file(`${cwd}/SHA256SUMS`).text()).match(/kvraft\S+/g)).toEqual(kept);
  expect(await Bun.file(`${cwd}/TARGETS.txt`).text()).toMatch(
    /arm64 .*passed the smoke test on macOS\n.*x64 +no archive/,
  );
});
