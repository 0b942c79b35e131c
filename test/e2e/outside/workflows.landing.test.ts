import { afterAll, expect, test } from "bun:test";
import { readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { parse } from "yaml";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { root } from "../page-shell.ts";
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

/** Runs sign-macos.sh on an archive whose binary is the text `content`. The mock of codesign signs by appending `signature`. */
async function sign(content, signature) {
  const directory = temporaryDirectory();
  const name = "kvraft-1.2.3-darwin-x64";
  const shell = (script) => outputOf(["bash", "-ec", script], { cwd: directory });
  await shell(`mkdir release ${name}; echo ${content} > ${name}/kvraft; chmod +x ${name}/kvraft; ln -s kvraft ${name}/etcd
    tar -czf release/${name}.tar.gz ${name}; rm -r ${name}`);
  const codesign = `case $1 in --verify) grep -qx valid "$3" ;; *) echo ${signature} >> "$4" ;; esac`;
  writeFileSync(`${directory}/codesign`, `#!/bin/sh\n${codesign}\n`, { mode: 0o755 });
  symlinkSync(Bun.which("tar"), `${directory}/gtar`);
  const command = [
    "ops/release/sign-macos.sh",
    `${directory}/release/${name}.tar.gz`,
    `${directory}/passed-darwin-x64`,
  ];
  const { status } = await run(command, { cwd: root, env: { PATH: `${directory}:${process.env.PATH}` } });
  return { status, shell };
}

test("an archive with a valid code signature stays as it is", async () => {
  const { status, shell } = await sign("valid", "valid");
  expect(status).toBe(0);
  await shell("cd passed-darwin-x64; cmp *.gz ../release/*.gz; sha256sum --check SHA256SUMS");
});

test("a binary whose new code signature is invalid gets no archive", async () => {
  const { status, shell } = await sign("stale", "invalid");
  expect([status, await shell("ls passed-darwin-x64")]).toEqual([1, ""]);
});

test("a binary that was signed again is the one that gets the checksum and the attestations", async () => {
  const { status, shell } = await sign("stale", "valid");
  expect(status).toBe(0);
  const { steps } = (await workflow("release")).jobs.publish;
  const index = steps.findIndex(({ name }) => name?.includes("macOS"));
  expect(index).toBeLessThan(steps.findIndex(({ uses }) => uses?.startsWith("actions/attest")));
  await shell(
    `cd release; touch TARGETS.txt kvraft-1.2.3-darwin-arm64.tar.gz; sha256sum *.gz > SHA256SUMS\n${steps[index].run}`,
  );
  expect(await shell("cd release; sha256sum --check SHA256SUMS")).toBe(
    "kvraft-1.2.3-darwin-x64.tar.gz: OK\n",
  );
  expect(await shell("tar -xzf release/*.gz; test -x kvraft-*/kvraft; cat kvraft-*/etcd")).toBe(
    "stale\nvalid\n",
  );
});
