import { afterAll, expect, test } from "bun:test";
import { readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { parse } from "yaml";
import { version } from "../../../package.json";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { root } from "../page-shell.ts";
import { condaPrograms, outputOf, run } from "./programs.ts";
import { parts, workflow } from "./release/workflow-run.ts";

afterAll(cleanUp);

test("actionlint finds no mistake in the workflows, nor shellcheck in their scripts", async () => {
  const programs = await condaPrograms("actionlint", "shellcheck");
  const files = readdirSync(`${root}/.github/workflows`).map((name) => `.github/workflows/${name}`);
  expect(files).not.toBeEmpty();
  const command = [`${programs}/actionlint`, `-shellcheck=${programs}/shellcheck`, ...files];
  expect(await run(command, { cwd: root })).toEqual({ status: 0, stdout: "", stderr: "" });
});

test("shellcheck finds no mistake in the scripts of a release, nor in the one that installs the tools", async () => {
  const programs = await condaPrograms("actionlint", "shellcheck");
  const files = [...new Bun.Glob("ops/release/**/*.sh").scanSync(root)].filter(
    (file) => !file.endsWith("common.sh"),
  );
  const command = [
    `${programs}/shellcheck`,
    "--external-sources",
    "--source-path=ops/release",
    ".ci/install-tools",
    ...files,
  ];
  expect(await run(command, { cwd: root })).toEqual({ status: 0, stdout: "", stderr: "" });
});

test("each part of make test-release runs each night, in a container that has been probed", async () => {
  const { on, jobs } = workflow("long");
  const listed = await outputOf(["make", "-s", "--eval", "parts: ; @echo $(RELEASE_PARTS)", "parts"], {
    cwd: root,
  });
  expect(parts).toEqual(listed.trim().split(" "));
  expect(on.schedule).not.toBeEmpty();
  const { container, steps } = jobs["test-release"];
  expect(container.options).toContain("--cgroupns=host -v /dev:/dev");
  expect(steps.at(-2).run).toContain("install-tools --check");
});

test("each job in a container gets its tools from the script, and none from an action that has no build for Debian", () => {
  const tools = "./.github/actions/tools";
  const jobs = ["ci", "long", "release"].flatMap((name) => Object.values(workflow(name).jobs));
  const contained = jobs.filter(({ container }) => container);
  expect(contained.map(({ steps }) => steps[1].uses)).toEqual([tools, tools, tools]);
  const { steps } = parse(readFileSync(`${root}/${tools}/action.yml`, "utf8")).runs;
  expect(steps.at(-1).run).toContain(".ci/install-tools");
  const used = [...steps, ...contained.flatMap((job) => job.steps)].map(({ uses }) => uses);
  expect(used.join()).not.toContain("actions/setup-");
});

test("the script installs the Go and the Python that the sources require", () => {
  const read = (path) => readFileSync(`${root}/${path}`, "utf8");
  const script = read(".ci/install-tools");
  expect(script).toContain(`go_version=${/^go (\d+\.\d+\.)/m.exec(read("test/e2e/outside/go/go.mod"))[1]}`);
  expect(script).toContain(
    `python_version=${/requires-python = ">=(.*)"/.exec(read("python/pyproject.toml"))[1]}\n`,
  );
});

/** Returns the jobs that GitHub skips if the job `failed` fails. These conditions are also valid JavaScript. */
function skippedJobs(name, github, failed = undefined) {
  const { jobs } = workflow(name);
  const results = {};
  const needsOf = (job) => [jobs[job].needs ?? []].flat();
  const succeeded = (job) => needsOf(job).every((each) => results[each] === "success" && succeeded(each));
  for (const [job, { if: condition = "true" }] of Object.entries(jobs)) {
    const scope = {
      github,
      needs: Object.fromEntries(needsOf(job).map((each) => [each, { result: results[each] }])),
      always: () => true,
      cancelled: () => false,
      contains: (list, item) => list.includes(item),
      fromJSON: JSON.parse,
    };
    const code = condition.replace(/\$\{\{|}}/g, "").replace(/needs\.([\w-]+)/g, 'needs["$1"]');
    // A condition without a status function also needs the success of all jobs before it.
    const runs =
      (/(always|cancelled)\(\)/.test(code) || succeeded(job)) &&
      new Function(...Object.keys(scope), `return ${code}`)(...Object.values(scope));
    results[job] = !runs ? "skipped" : job === failed ? "failure" : "success";
  }
  return Object.keys(jobs).filter((job) => results[job] === "skipped");
}

test("only the version, the landing check and the build can hold back the draft", () => {
  const { jobs } = workflow("release");
  const skippedAfter = (job) => skippedJobs("release", { ref_type: "tag" }, job);
  for (const job of ["version", "landing-check", "build"]) expect(skippedAfter(job)).toContain("draft");
  for (const job of ["long-check", "musl", "macos"]) expect(skippedAfter(job)).toEqual([]);
  expect(Object.keys(jobs).filter((job) => jobs[job].needs?.includes("long-check"))).toEqual(["report"]);
  expect(skippedJobs("release", { ref_type: "branch" })).toEqual(["long-check", "report"]);
});

test.each([
  ["long", "schedule"],
  ["macos", "push"],
])("a private repository runs %s.yml by hand, and not at each %s", (name, event) => {
  const runs = (event_name, isPrivate) =>
    skippedJobs(name, { event_name, event: { repository: { private: isPrivate } } }).length === 0;
  expect([runs(event, false), runs(event, true), runs("workflow_dispatch", true)]).toEqual([
    true,
    false,
    true,
  ]);
});

test("each artifact expires, and a repeated job may replace it", () => {
  const steps = Object.values(workflow("release").jobs).flatMap(({ steps = [] }) => steps);
  const uploads = steps.filter(({ uses }) => uses?.startsWith("actions/upload-artifact"));
  expect(uploads).not.toBeEmpty();
  for (const upload of uploads)
    expect(upload.with).toMatchObject({ overwrite: true, "retention-days": expect.anything() });
});

/** Runs sign-macos.sh on an archive whose binary is the text `content`. The mock of codesign signs by appending `signature`. */
async function sign(content, signature) {
  const directory = temporaryDirectory();
  const name = `kvraft-${version}-darwin-x64`;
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
  const { steps } = workflow("release").jobs.draft;
  const index = steps.findIndex(({ run }) => run?.includes("merge-macos.sh"));
  expect(index).toBeWithin(
    0,
    steps.findIndex(({ uses }) => uses?.startsWith("actions/attest")),
  );
  await shell(
    `cd release; touch TARGETS.txt; sha256sum *.gz > SHA256SUMS
    env -C ${root} ops/release/merge-macos.sh "$PWD" "$PWD/../passed-darwin-x64"`,
  );
  expect(await shell("cd release; sha256sum --check SHA256SUMS")).toBe(
    `kvraft-${version}-darwin-x64.tar.gz: OK\n`,
  );
  expect(await shell("tar -xzf release/*.gz; test -x kvraft-*/kvraft; cat kvraft-*/etcd")).toBe(
    "stale\nvalid\n",
  );
});
