import { afterAll, beforeAll, expect, test } from "bun:test";
import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { $ } from "bun";
import { version } from "../../../package.json";
import { binary, kvraft } from "../../support/processes/binary.ts";
import { installDebianPackages } from "../../support/processes/install.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { isThorough } from "../../support/repetitions.ts";
import { buildArtifacts } from "./artifacts.ts";
import { outputOf, run } from "./programs.ts";

// Goal: the deb and the rpm have the right files and scripts. test/machines/packages.test.ts installs them under systemd.

afterAll(cleanUp);

let deb: string;
let rpm: string;
/** The directory with the packages of a small program in place of the binary. */
let small: string;
const scriptOf = (name) => readFileSync(`ops/release/packages/${name}.sh`, "utf8");
const common = [
  "/usr/bin/kvraft",
  "/usr/lib/systemd/system/kvraft.service",
  "/usr/share/bash-completion/completions/kvraft",
  "/usr/share/doc/kvraft/copyright",
  "/usr/share/doc/kvraft/every-option.yml",
  "/usr/share/fish/vendor_completions.d/kvraft.fish",
  "/usr/share/man/man1/kvraft.1.gz",
];

async function installTools() {
  const { root, environment } = await installDebianPackages("lintian", "rpmlint", "rpm", "cpio");
  const perlPaths = (await $`/usr/bin/perl -e 'print join ":", @INC'`.text()).split(":");
  // nfpm writes absolute names, so rpmlint's "cpio -id" would unpack the rpm into this machine's /usr.
  const home = temporaryDirectory();
  const cpio = Bun.which("cpio", { PATH: `${root}/bin:${root}/usr/bin` });
  writeFileSync(`${home}/cpio`, `#!/bin/sh\nexec "${cpio}" --no-absolute-filenames "$@"\n`, { mode: 0o755 });
  const env = {
    ...environment,
    PATH: `${home}:${environment.PATH}`,
    HOME: home,
    PERL5LIB: perlPaths.map((path) => root + path).join(":"),
    PYTHONPATH: `${root}/usr/lib/python3/dist-packages`,
    RPM_CONFIGDIR: `${root}/usr/lib/rpm`,
  };
  return { root, env };
}

beforeAll(async () => {
  const built = await buildArtifacts("packages");
  [deb, rpm] = [`${built}/kvraft_${version}-1_amd64.deb`, `${built}/kvraft-${version}-1.x86_64.rpm`];
  small = await buildArtifacts("packages", ["/bin/true"]);
}, 1_800_000);

test("the deb has the binary, its unit, its manual and its completions, and owns no data", async () => {
  const root = temporaryDirectory();
  await $`dpkg-deb --raw-extract ${deb} ${root}/deb`;
  const files = (await $`find etc usr -type f -printf '/%p\n'`.cwd(`${root}/deb`).text()).trim().split("\n");
  const own = [
    "/etc/needrestart/conf.d/kvraft.conf",
    "/usr/share/zsh/vendor-completions/_kvraft",
    "/usr/share/doc/kvraft/changelog.Debian.gz",
    "/usr/share/lintian/overrides/kvraft",
  ];
  expect(files.sort()).toEqual([...common, ...own].sort());
  expect(readdirSync(`${root}/deb`).sort()).toEqual(["DEBIAN", "etc", "usr"]);
  const textOf = (path) => readFileSync(`${root}/deb${path}`, "utf8");
  const printed = async (...args) => (await kvraft(args)).stdout;
  expect(await $`${root}/deb/usr/bin/kvraft version`.text()).toBe(await printed("version"));
  expect(await $`gunzip -c ${root}/deb${common[6]}`.text()).toBe(await printed("man"));
  for (const [shell, path] of Object.entries({ bash: common[2], fish: common[5], zsh: own[1] }))
    expect(textOf(path)).toBe(await printed("completion", shell));
  expect(textOf(common[1])).toContain("ExecStart=/usr/bin/kvraft server");
  expect(textOf(common[1])).not.toContain("/usr/local");
  expect(["postinst", "prerm", "postrm"].map((name) => textOf(`/DEBIAN/${name}`))).toEqual(
    ["postinstall", "preremove", "postremove"].map(scriptOf),
  );
  const restarts = `my %nrconf; eval do { local $/; <> }; print grep { "kvraft.service" =~ $_ } keys %{$nrconf{override_rc}}`;
  expect(await $`perl -e ${restarts} ${root}/deb${own[0]}`.text()).toContain("kvraft");
});

test("the rpm has the same files and scripts, and its digests are right", async () => {
  const { root, env } = await installTools();
  const ask = (...args) =>
    outputOf([`${root}/usr/bin/rpm`, `--dbpath=${temporaryDirectory()}`, ...args, rpm], { env });
  const own = ["/etc/kvraft", "/usr/share/doc/kvraft", "/usr/share/zsh/site-functions/_kvraft"];
  expect((await ask("-qpl")).trim().split("\n").sort()).toEqual([...common, ...own].sort());
  expect(await ask("-qp", "--queryformat=%{POSTIN}%{PREUN}%{POSTUN}")).toBe(
    ["postinstall", "preremove", "postremove"].map(scriptOf).join(""),
  );
  const sum = Bun.SHA256.hash(readFileSync(binary), "hex");
  expect(await ask("-qp", "--dump")).toMatch(
    new RegExp(`^/usr/bin/kvraft \\d+ \\d+ ${sum} 0100755 root root`, "m"),
  );
});

test("lintian finds no error and no warning beyond the deb's overrides", async () => {
  const { root, env } = await installTools();
  // The real binary takes lintian half a minute.
  const file = isThorough ? deb : `${small}/${basename(deb)}`;
  const command = [`${root}/usr/bin/lintian`, "--no-cfg", "--allow-root", "--fail-on=error,warning", file];
  expect(await run(command, { env })).toMatchObject({ status: 0, stdout: "" });
}, 900_000);

test("rpmlint finds no error and no warning beyond those that rpmlint.toml explains", async () => {
  const { root, env } = await installTools();
  const command = [`${root}/usr/bin/rpmlint`, "--config=ops/release/packages/rpmlint.toml", rpm];
  expect(await outputOf(command, { env })).toContain(
    "1 packages and 0 specfiles checked; 0 errors, 0 warnings",
  );
});

test("the packages are reproducible", async () => {
  // A small program stands in for the binary, which takes seconds to compress.
  const copy = `${temporaryDirectory()}/kvraft`;
  cpSync("/bin/true", copy);
  const sumsOf = (directory) => $`sha256sum ${readdirSync(directory).sort()}`.cwd(directory).text();
  const first = await sumsOf(small);
  expect(await sumsOf(await buildArtifacts("packages", [copy], { TZ: "Asia/Tokyo" }))).toBe(first);
});
