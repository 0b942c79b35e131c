// Goal: a draft tells the truth about its files and the long check, and a published release never changes. Method: the steps
// of the workflow run with the real gh, a mock of GitHub, and small files. first-download.long.test.ts has the real files.
import { afterAll, expect, test } from "bun:test";
import { cpSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { version } from "../../../../package.json";
import { commitAll } from "../../../support/checkout.ts";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { root } from "../../page-shell.ts";
import { outputOf } from "../programs.ts";
import { GitHub } from "./github.ts";
import { installCommands, parts, startRun, tag } from "./workflow-run.ts";

afterAll(cleanUp);

const title = `kvraft ${version}`;
const digest = `sha256:${"5".repeat(64)}`;
const ownTarget = `linux-${process.arch}`;
const change = "- `$(false)` & \\1 %s stay [text](https://example.org/a).";
const changelog = `# Changes\n\n## ${version}1\n\nNewer.\n\n## ${version}\n\n### Part\n\n${change}
- See [this](docs/a.md#b) and [that](#010).\n\n## 0.1.0\n\nOlder.\n`;

async function setUp({ isPrivate = false, ref = tag } = {}) {
  const [github, cwd] = [await GitHub.start(), temporaryDirectory()];
  github.isPrivate = isPrivate;
  for (const path of ["ops", "Makefile", "package.json", ".gitignore"])
    cpSync(`${root}/${path}`, `${cwd}/${path}`, { recursive: true });
  writeFileSync(`${cwd}/CHANGELOG.md`, changelog);
  github.tags[tag] = await commitAll(cwd);
  const shell = (script) =>
    outputOf(["bash", "-eo", "pipefail", "-c", script], {
      cwd,
      env: { ...github.env, GH_TOKEN: "token", HOME: cwd },
    });
  /** The binaries print `word`. */
  const build = (word, targets = `${ownTarget} linux-x64-musl`) =>
    shell(`rm -rf dist; mkdir -p dist/release; cd dist; cp ../ops/install.sh release
      for target in ${targets}; do
        name=kvraft-${version}-$target; mkdir -p $name/ops; cp -r ../ops/systemd $name/ops
        printf '#!/bin/sh\\necho ${word}' > $name/kvraft; tar -czf release/$name.tar.gz $name
        echo "$target for the commands; not started" >> release/TARGETS.txt
      done
      echo '{"manifests":[{"digest":"${digest}"}]}' > index.json; tar -cf release/kvraft-${version}-image.tar index.json
      cd release; sha256sum kvraft* install.sh > SHA256SUMS`);
  await build("first");
  const install = () => shell(`${installCommands(github.releases[0].body)}kvraft`);
  return { github, cwd, shell, build, install, run: startRun(github, cwd, ref) };
}

async function withDraft(options = {}) {
  const world = await setUp(options);
  await world.run.job("draft");
  return { ...world, draft: world.github.releases[0] };
}

const namesOf = ({ assets }) => assets.map(({ name }) => name).sort();
const rowsOf = ({ body }) => body.match(/^\| .*/gm).slice(2);
const notPassed = (draft) => rowsOf(draft).filter((row) => !row.endsWith("| passed |"));

test("the draft has all files and this version's changes, and is pending until all parts have passed", async () => {
  const { github, cwd, run, draft } = await withDraft();
  expect(draft).toMatchObject({ draft: true, tag_name: tag, name: `${title} (long check pending)` });
  expect(namesOf(draft)).toEqual(readdirSync(`${cwd}/dist/release`).sort());
  expect(rowsOf(draft)).toEqual(parts.map((part) => `| ${part} | pending |`));
  expect(run.read("output")).toBe(`name=ghcr.io/owner/kvraft\nversion=${version}\ndigest=${digest}\n`);
  run.endLongCheck();
  await run.job("report");
  expect(draft).toMatchObject({ draft: true, name: title });
  expect(rowsOf(draft)).toEqual(parts.map((part) => `| ${part} | passed |`));
  const sources = `${github.env.GITHUB_SERVER_URL}/Owner/kvraft/blob/${tag}`;
  expect(draft.body).toContain(`## Changes\n\n### Part\n\n${change}
- See [this](${sources}/docs/a.md#b) and [that](${sources}/CHANGELOG.md#010).\n\n## Targets`);
});

test.each([
  ["failure", "**failed**"],
  ["cancelled", "**failed**: cancelled"],
  ["timed_out", "**failed**: timed out"],
  ["skipped", "**failed**: skipped"],
  [null, "**failed**: no result"],
])("a part with the conclusion %p has failed, until it passes in a later attempt", async (fuzz, result) => {
  const { run, draft } = await withDraft();
  // These fill more than a page.
  for (let attempt = 1; attempt <= 9; attempt++) run.endLongCheck({ fuzz });
  await run.job("report");
  expect([draft.name, ...notPassed(draft)]).toEqual([`${title} (long check failed)`, `| fuzz | ${result} |`]);
  run.endLongCheck({}, ["fuzz"]);
  await run.job("report");
  expect([draft.name, ...notPassed(draft)]).toEqual([title]);
});

test("a part without a job has failed, and so have all if GitHub does not list the jobs", async () => {
  const { github, run, draft } = await withDraft();
  run.endLongCheck({}, parts.slice(1));
  await run.job("report");
  expect(notPassed(draft)).toEqual([`| ${parts[0]} | **failed**: no result |`]);
  github.intercept = (request) => (request.endsWith("/jobs") ? 502 : undefined);
  await run.job("report");
  expect([draft.name, notPassed(draft).length]).toEqual([`${title} (long check failed)`, parts.length]);
});

test("the report keeps what a person has added to the notes in a browser", async () => {
  const { run, draft } = await withDraft();
  draft.body = `Hello & *\n${draft.body}Thanks`.replaceAll("\n", "\r\n");
  run.endLongCheck();
  await run.job("report");
  expect(draft.body).toMatch(/^Hello & \*\r\n## Install.*\r\nThanks\n$/s);
  expect(notPassed(draft)).toEqual([]);
});

test("a second run replaces the files and results of the draft, and the first run can then change neither", async () => {
  const { github, cwd, build, install, shell, run, draft } = await withDraft();
  run.endLongCheck();
  await run.job("report");
  github.tags[tag] = await commitAll(cwd);
  await build("second", ownTarget);
  await startRun(github, cwd).job("draft");
  await shell("git checkout -q HEAD~");
  await expect(run.job("report")).rejects.toThrow("are not from this run");
  await expect(run.job("draft")).rejects.toThrow("the tag has moved");
  expect(github.releases).toMatchObject([{ name: `${title} (long check pending)` }]);
  expect(namesOf(draft)).toEqual(readdirSync(`${cwd}/dist/release`).sort());
  draft.draft = false;
  expect(await install()).toEndWith("\nsecond\n");
});

test("no run changes a published release, also if it is not on the first page", async () => {
  const { github, cwd, run, draft } = await withDraft();
  draft.draft = false;
  for (let at = 0; at < 100; at++)
    github.releases.unshift({ tag_name: `v9.${at}`, draft: false, assets: [] });
  const before = structuredClone(github.releases);
  run.endLongCheck({ chaos: "failure" });
  await run.job("report");
  expect(run.read("summary")).toContain("| chaos | **failed** |");
  await expect(startRun(github, cwd).job("draft")).rejects.toThrow("it is published");
  expect(github.releases).toEqual(before);
});

test("a run stops its uploads when a person publishes the draft", async () => {
  const { github, run, draft } = await withDraft();
  let uploads = 0;
  github.intercept = (request) => {
    if (request.endsWith("/assets") && ++uploads > 0) draft.draft = false;
  };
  await expect(run.job("draft")).rejects.toThrow("it is published");
  expect([uploads, draft.draft]).toEqual([1, false]);
});

test.each(["GET /releases", "POST /graphql"])("a failure of %s makes no second draft", async (failing) => {
  const { github, run } = await withDraft();
  github.intercept = (request) => (request === failing ? 502 : undefined);
  await expect(run.job("draft")).rejects.toThrow("ended with 1");
  expect(github.releases).toHaveLength(1);
});

test("a failed upload shows in the title, of a new draft and of a complete one", async () => {
  const { github, run } = await setUp();
  run.endLongCheck();
  for (let round = 0; round < 2; round++) {
    github.intercept = (request) => (request.endsWith("/assets") ? 403 : undefined);
    await expect(run.job("draft")).rejects.toThrow("Injected fault");
    await expect(run.job("report")).rejects.toThrow("run the workflow again");
    expect(github.releases).toMatchObject([{ name: `${title} (upload incomplete)` }]);
    github.intercept = () => undefined;
    await run.job("draft");
    expect(github.releases).toMatchObject([{ name: title }]);
  }
});

test("the notes of a private repository install with gh's login", async () => {
  const { install, draft } = await withDraft({ isPrivate: true });
  draft.draft = false;
  expect(await install()).toEndWith("\nfirst\n");
});

test("the draft has only the archive for macOS that has passed, with the checksum of the signed one", async () => {
  const { github, build, shell, run } = await setUp();
  await build("first", "darwin-arm64 darwin-x64");
  const signed = `kvraft-${version}-darwin-x64.tar.gz`;
  await shell(`mkdir dist/passed; echo signed > dist/passed/${signed}`);
  await run.job("draft");
  const [draft] = github.releases;
  expect(namesOf(draft).filter((name) => name.includes("darwin"))).toEqual([signed]);
  expect(await shell("grep darwin dist/release/SHA256SUMS")).toBe(
    `${Bun.SHA256.hash("signed\n", "hex")}  ${signed}\n`,
  );
  expect(draft.body).toMatch(/darwin-arm64 no archive.*\ndarwin-x64 .*passed the smoke test on macOS\n/);
});

test("a rehearsal shows the notes, and makes no draft", async () => {
  const { github, run } = await setUp({ ref: "main" });
  for (const job of ["version", "draft"]) await run.job(job);
  expect(run.read("summary")).toContain(change);
  expect(github.releases).toEqual([]);
});

test("the first job refuses a wrong tag, and a version that the changelog lacks", async () => {
  const { github, cwd, run } = await setUp();
  await run.job("version");
  await expect(startRun(github, cwd, "v9").job("version")).rejects.toThrow(`tag the commit ${tag}`);
  writeFileSync(`${cwd}/CHANGELOG.md`, "## 0.1.0\n\nOlder.\n");
  await expect(run.job("version")).rejects.toThrow("CHANGELOG.md has no section");
});

test("without git's history, the scripts and the tests say what is missing", async () => {
  const { cwd, shell } = await setUp();
  for (const path of ["test/support", "test/e2e/outside/release-programs.ts", "package-lock.json"])
    cpSync(`${root}/${path}`, `${cwd}/${path}`, { recursive: true });
  const readRelease = `${process.execPath} -e 'try { require("./test/e2e/outside/release-programs.ts").commitOf("0.16.0") }
    catch ({ message }) { console.error(message); process.exit(1) }'`;
  await expect(shell(readRelease)).rejects.toThrow("kvraft's whole history");
  await expect(shell(`git log --format=%H > .git/shallow; ${readRelease}`)).rejects.toThrow("--unshallow");
  rmSync(`${cwd}/.git`, { recursive: true });
  for (const command of [
    readRelease,
    "ops/release/chart.sh out",
    "SOURCE_DATE_EPOCH=1 ops/release/release.sh",
  ])
    await expect(shell(command)).rejects.toThrow("has no .git, as in a ZIP; use git clone");
  await shell("SOURCE_DATE_EPOCH=1 ops/release/chart.sh out");
});
