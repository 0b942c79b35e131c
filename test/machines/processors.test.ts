import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { version } from "../../package.json";
import { planMembers } from "../e2e/etcd/as-etcd.ts";
import { buildArtifacts } from "../e2e/outside/artifacts.ts";
import { goProgram, outputOf } from "../e2e/outside/programs.ts";
import { freePorts } from "../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../support/processes/processes.ts";
import { until } from "../support/wait.ts";
import { Guest, installQemu, withoutSystemd } from "./guest.ts";

afterAll(cleanUp);

test("on QEMU's default processor, the installer and the npm command name what it lacks", async () => {
  await using guest = await Guest.start({ ...withoutSystemd, processor: "qemu64", mayUseKvm: false });
  for (const script of ["install.sh /opt", "package/kvraft version"])
    expect(await guest.run(`! sh /opt/ops/${script}`)).toContain("the processor lacks SSE4.2");
});

test("the binary for arm64 takes turns with that for x64 on one data directory", async () => {
  const { root, environment } = await installQemu();
  const [arm64, libraries] = [`${temporaryDirectory()}/etcd`, `${root}/usr/aarch64-linux-gnu`];
  const qemu = `qemu-aarch64 -cpu cortex-a72 -L "${libraries}" -E LD_LIBRARY_PATH="${libraries}/lib"`;
  writeFileSync(arm64, `#!/bin/sh\nexec ${qemu} "${resolve("dist/targets/linux-arm64/kvraft")}" etcd "$@"`, {
    mode: 0o755,
  });
  const [member] = planMembers(["one"]);
  const client = [
    await goProgram("etcdctl"),
    `--endpoints=${member.url}`,
    "--dial-timeout=5m",
    "--command-timeout=5m",
  ];
  const etcdctl = (words) => outputOf([...client, ...words.split(" ")]);
  for (const turn of [0, 1, 2]) {
    await using server = turn === 1 ? member.start() : member.start({}, environment, arm64);
    await until("the server is ready", () => server.log().includes("ready to serve"), 600_000, server.log);
    expect(await etcdctl("get --prefix key --print-value-only")).toBe("flushed\nlogged\n".repeat(turn));
    for (const words of [`put key${turn}a flushed`, "defrag", `put key${turn}b logged`]) await etcdctl(words);
  }
});

test("the files of the image for arm64 pass the smoke test", async () => {
  const { environment } = await installQemu();
  const cwd = await buildArtifacts("image", [resolve("dist/targets/linux-arm64/kvraft")]);
  const unpack = `tar -xf kvraft-${version}-image.tar; mkdir root
    for blob in blobs/sha256/*; do if gzip -t $blob 2> /dev/null; then tar -C root -xzf $blob; fi; done`;
  await outputOf(["sh", "-ec", unpack], { cwd });
  // QEMU's library path has another glibc for arm64, with which the image's loader loops for ever.
  const qemu = ["qemu-aarch64", "-U", "LD_LIBRARY_PATH", "-L", `${cwd}/root`];
  const program = [...qemu, `${cwd}/root/usr/local/bin/kvraft`];
  const env = { ...environment, PORT: `${freePorts(1)[0]}` };
  expect(await outputOf(["ops/release/smoke.sh", ...program], { env })).toContain("has passed");
});
