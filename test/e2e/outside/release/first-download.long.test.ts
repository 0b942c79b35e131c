// Goal: the first tag gives a download. Method: `make release` runs in a copy of the checkout, the workflow's steps make the
// draft in a mock of GitHub, and a user without root follows its notes and the README.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { chmodSync, cpSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { $ } from "bun";
import { version } from "../../../../package.json";
import { commitAll, copyCheckout } from "../../../support/checkout.ts";
import { installOnce } from "../../../support/processes/install.ts";
import { freePorts } from "../../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { followReadme, threeCommands } from "../../manual/readme-reader.ts";
import { root, Shell } from "../../page-shell.ts";
import { asUser, asUserInOwnNetwork, giveToUser } from "../ordinary-user.ts";
import { outputOf } from "../programs.ts";
import { GitHub } from "./github.ts";
import { installCommands, startRun, tag } from "./workflow-run.ts";

afterAll(cleanUp);

const cwd = temporaryDirectory();
const target = `linux-${process.arch}`;
let commit;

beforeAll(async () => {
  copyCheckout(cwd, ":!test");
  commit = await commitAll(cwd);
  await outputOf(["cp", "-a", `${root}/node_modules/.`, `${cwd}/node_modules`]);
  await $`touch ${cwd}/node_modules/.installed`;
});

async function makeRelease(...variables: string[]) {
  const [DEBS, [port]] = [await installOnce("image-packages", async () => {}), await freePorts(1)];
  await outputOf(["make", "release", ...variables], { cwd, env: { DEBS, PORT: `${port}`, MAKEFLAGS: "" } });
}

/** Goes from the files of `make release` to a server that a user has installed. Returns the release. */
async function publishAndInstall(conclusions) {
  const github = await GitHub.start();
  github.tags[tag] = commit;
  const run = startRun(github, cwd);
  for (const job of ["version", "draft"]) await run.job(job);
  const [release] = github.releases;
  expect(release.name).toEndWith("(long check pending)");
  expect(release.assets.map(({ name }) => name).sort()).toEqual(readdirSync(`${cwd}/dist/release`).sort());
  run.endLongCheck(conclusions);
  await run.job("report");

  const home = temporaryDirectory();
  cpSync(github.env.CURL_CA_BUNDLE, `${home}/ca.crt`);
  await giveToUser(home);
  const install = () =>
    outputOf([...asUser, "bash", "-eo", "pipefail", "-c", `${installCommands(release.body)}kvraft version`], {
      cwd: home,
      env: { HOME: home, CURL_CA_BUNDLE: `${home}/ca.crt` },
    });
  await expect(install()).rejects.toThrow("404");
  release.draft = false;
  expect((await install()).split("\n")[1]).toContain(commit.slice(0, 12));

  const shell = new Shell(home, `${home}/.local/bin`, asUserInOwnNetwork);
  try {
    await followReadme(shell, home, threeCommands);
    expect(await shell.run("kvraft get greeting")).toBe("hello\n");
  } finally {
    await shell.end();
  }
  return release;
}

test("a user installs a release by its notes, and runs the README's three commands", async () => {
  await makeRelease(`TARGETS=${target}`);
  const { name, body } = await publishAndInstall({});
  expect(name).toBe(`kvraft ${version}`);
  expect(body).toContain("### To upgrade");
}, 1_800_000);

test("that also works after failures of minor targets and of a part of the long check, which the notes name", async () => {
  const [roots, processor] = [temporaryDirectory(), (await $`uname -m`.text()).trim()];
  const libraries = `${roots}/${processor}-linux-musl/lib`;
  mkdirSync(libraries, { recursive: true });
  writeFileSync(`${libraries}/ld-musl-${processor}.so.1`, "#!/bin/sh\nexit 127\n", { mode: 0o755 });
  // The compiler cannot write below a file.
  await Bun.write(`${cwd}/dist/targets/darwin-x64`, "");
  await makeRelease(`TARGETS=${target},${target}-musl,darwin-x64,darwin-arm64`, `ROOTS=${roots}`);
  const { name, body, assets } = await publishAndInstall({ kubelet: "failure" });
  expect(name).toBe(`kvraft ${version} (long check failed)`);
  expect(body).toContain("| kubelet | **failed** |");
  expect(body).toMatch(/-musl +no archive: it has not passed the smoke test/);
  expect(body).toMatch(/darwin-arm64 +no archive: it has not passed the smoke test/);
  expect(body).toMatch(/darwin-x64 +no archive: the build has failed/);
  expect(assets.filter(({ name }) => name.endsWith(".tar.gz"))).toMatchObject([
    { name: `kvraft-${version}-${target}.tar.gz` },
  ]);
}, 1_800_000);

test("a binary for glibc that does not start stops the release", async () => {
  const binary = `dist/targets/${target}/kvraft`;
  await outputOf(["make", binary], { cwd, env: { MAKEFLAGS: "" } });
  chmodSync(`${cwd}/${binary}`, 0o644);
  await expect(makeRelease(`TARGETS=${target}`)).rejects.toThrow(`Cannot make a release for ${target}`);
});
