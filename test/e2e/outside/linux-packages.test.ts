import { afterAll, beforeAll, expect, test } from "bun:test";
import { cpSync, readdirSync, readFileSync } from "node:fs";
import { $ } from "bun";
import { version } from "../../../package.json";
import { binary, kvraft } from "../binary.ts";
import { cleanUp, temporaryFolder } from "../processes.ts";
import { buildArtifacts } from "./artifacts.ts";
import { installDebianPackages } from "./install.ts";
import { outputOf } from "./programs.ts";

// Goal: the deb and the rpm have the right files and scripts. test/machines/packages.test.ts installs them under systemd.

afterAll(cleanUp);

let deb: string;
let rpm: string;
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

beforeAll(async () => {
  const built = await buildArtifacts("packages");
  [deb, rpm] = [`${built}/kvraft_${version}-1_amd64.deb`, `${built}/kvraft-${version}-1.x86_64.rpm`];
}, 1_800_000);

test("the deb has the binary, its unit, its manual and its completions, and owns no data", async () => {
  const root = temporaryFolder();
  await $`dpkg-deb --raw-extract ${deb} ${root}/deb`;
  const files = (await $`find etc usr -type f -printf '/%p\n'`.cwd(`${root}/deb`).text()).trim().split("\n");
  const own = ["/etc/needrestart/conf.d/kvraft.conf", "/usr/share/zsh/vendor-completions/_kvraft"];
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
  const { root, environment } = await installDebianPackages("rpm");
  const env = { ...environment, RPM_CONFIGDIR: `${root}/usr/lib/rpm` };
  const ask = (...args) =>
    outputOf([`${root}/usr/bin/rpm`, `--dbpath=${temporaryFolder()}`, ...args, rpm], { env });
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

test("the packages are reproducible", async () => {
  // A small program stands in for the binary, which takes seconds to compress.
  const copy = `${temporaryFolder()}/kvraft`;
  cpSync("/bin/true", copy);
  const sumsOf = (directory) => $`sha256sum ${readdirSync(directory).sort()}`.cwd(directory).text();
  const first = await sumsOf(await buildArtifacts("packages", ["/bin/true"]));
  expect(await sumsOf(await buildArtifacts("packages", [copy], { TZ: "Asia/Tokyo" }))).toBe(first);
});
