import { afterAll, expect, test } from "bun:test";
import { appendFileSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { $ } from "bun";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

afterAll(cleanUp);

/** Makes a release with a small script in place of the binary, because the real archive takes seconds to compress. */
async function releaseOf(program: string, target = `linux-${process.arch}`) {
  const directory = temporaryDirectory();
  const name = `kvraft-1.2.3-${target}`;
  await Bun.write(`${directory}/${name}/kvraft`, `#!/bin/sh\n${program}\n`);
  await Bun.write(`${directory}/${name}/ops/systemd/kvraft.service`, Bun.file("ops/systemd/kvraft.service"));
  await $`tar czf ${name}.tar.gz ${name} && sha256sum ${name}.tar.gz > SHA256SUMS`.cwd(directory);
  const sum = (await $`sha256sum SHA256SUMS`.cwd(directory).text()).slice(0, 64);
  return { directory, sum, archive: `${directory}/${name}.tar.gz` };
}

test("install.sh replaces the binary only with a verified one that starts", async () => {
  const prefix = `${temporaryDirectory()}/with space`;
  const install = (...args: string[]) => $`sh ops/install.sh --prefix ${prefix} ${args}`.nothrow().quiet();
  const good = await releaseOf("echo good");
  expect(await install("--sha256", good.sum.toUpperCase(), good.directory).text()).toBe(
    `Installed good as ${prefix}/bin/kvraft\n`,
  );
  expect(await Bun.file(`${prefix}/lib/systemd/system/kvraft.service`).text()).toContain(
    `ExecStart="${prefix}/bin/kvraft" server`,
  );

  const refuses = async (reason: string, ...args: string[]) => {
    const { exitCode, stderr } = await install(...args);
    expect(`${stderr}`).toContain(reason);
    expect(exitCode).not.toBe(0);
    expect(await $`${prefix}/bin/kvraft`.text()).toBe("good\n");
    expect(readdirSync(`${prefix}/bin`)).toEqual(["kvraft"]);
  };
  const forged = await releaseOf("echo forged");
  await refuses("the checksum of SHA256SUMS", "--sha256", good.sum, forged.directory);
  await refuses("--sha256 needs a value", "--sha256", "", forged.directory);
  appendFileSync(forged.archive, "\0");
  await refuses("the checksum of kvraft-1.2.3", forged.directory);
  writeFileSync(`${forged.directory}/SHA256SUMS`, "");
  await refuses("has no archive", forged.directory);
  await refuses("has no archive", (await releaseOf("echo other", `linux-${process.arch}-other`)).directory);
  await refuses("does not start", (await releaseOf("exit 1")).directory);
  await refuses("no https address", "http://127.0.0.1:1");
  await refuses("choose another directory", "--prefix", `${prefix}%i`, good.directory);
});

test("with a relative prefix and a strict umask, another user can still start the service", async () => {
  const [cwd, { directory }] = [temporaryDirectory(), await releaseOf("echo good")];
  await $`sh -c ${'umask 077; sh "$0" --prefix here "$1"'} ${resolve("ops/install.sh")} ${directory}`
    .cwd(cwd)
    .quiet();
  const unit = "lib/systemd/system/kvraft.service";
  expect(await Bun.file(`${cwd}/here/${unit}`).text()).toContain(`ExecStart="${cwd}/here/bin/kvraft"`);
  expect(["bin", unit].map((path) => statSync(`${cwd}/here/${path}`).mode & 0o777)).toEqual([0o755, 0o644]);
});

test("install.sh takes a downloaded archive, and verifies it with what it is given", async () => {
  const [cwd, good, other] = [
    temporaryDirectory(),
    await releaseOf("echo good"),
    await releaseOf("echo other"),
  ];
  const install = async (...args: string[]) => {
    const { exitCode, stdout, stderr } = await $`sh ${resolve("ops/install.sh")} --prefix here ${args}`
      .cwd(cwd)
      .nothrow()
      .quiet();
    return `${exitCode} ${stderr}${stdout}`;
  };
  const installed = `Installed good as ${cwd}/here/bin/kvraft\n`;
  expect(await install(good.archive)).toBe(`0 ${installed}`);
  expect(await install("--sha256", good.sum, good.archive)).toBe(`0 ${installed}`);
  expect(await install("--sha256", other.sum, good.archive)).toMatch(/^1 .*the checksum of SHA256SUMS/);

  const name = "kvraft (1).tar.gz";
  await Bun.write(`${cwd}/${name}`, Bun.file(good.archive));
  const sum = Bun.SHA256.hash(await Bun.file(good.archive).bytes(), "hex");
  expect(await install("--sha256", sum, name)).toBe(`0 ${installed}`);
  expect(await install(name)).toMatch(/^0 .* is not verified: .*\nInstalled good/);
  expect(await install("--sha256", other.sum, name)).toMatch(/^1 .*the checksum of kvraft \(1\)/);
  await Bun.write(`${cwd}/SHA256SUMS`, Bun.file(`${other.directory}/SHA256SUMS`));
  expect(await install(name)).toMatch(/^1 .* is not in .\/SHA256SUMS/);
  expect(await install((await releaseOf("echo far", "linux-riscv")).archive)).toMatch(
    /^1 .*this machine needs linux-/,
  );
  expect(await install("missing.tar.gz")).toMatch(/^1 .*cannot be read/s);
  expect(await $`${cwd}/here/bin/kvraft`.text()).toBe("good\n");
});

test("on macOS, install.sh takes that system's archive, and installs no unit", async () => {
  const [prefix, tools, { directory }] = [
    temporaryDirectory(),
    temporaryDirectory(),
    await releaseOf("echo mac", "darwin-arm64"),
  ];
  writeFileSync(`${tools}/uname`, '#!/bin/sh\nif [ "$1" = -s ]; then echo Darwin; else echo arm64; fi\n', {
    mode: 0o755,
  });
  await $`sh ops/install.sh --prefix ${prefix} ${directory}`
    .env({ PATH: `${tools}:${process.env["PATH"]}` })
    .quiet();
  expect([await $`${prefix}/bin/kvraft`.text(), readdirSync(prefix)]).toEqual(["mac\n", ["bin"]]);
});
