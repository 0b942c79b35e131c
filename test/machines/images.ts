import { basename, dirname } from "node:path";
import { $ } from "bun";
import { outputOf } from "../e2e/outside/programs.ts";
import { programOf } from "../e2e/outside/release-programs.ts";
import { installOnce } from "../support/processes/install.ts";
import { temporaryDirectory } from "../support/processes/processes.ts";
import { installDebian } from "./debian.ts";

/**
 * Returns an archive for `ctr images import`, with an image for each name. Its command begins with a static program of this
 * machine. All images have iptables, for kube-proxy.
 */
export async function packImages(commands: Record<string, string[]>): Promise<string> {
  const [directory, debian] = [temporaryDirectory(), await installDebian()];
  const libraries = await $`chroot ${debian} ldd /usr/sbin/xtables-nft-multi`.text();
  const files = [...new Set(libraries.match(/\/lib\S*/g)), "/usr/lib/x86_64-linux-gnu/xtables"];
  await $`mkdir -p base/bin && cp ${debian}/usr/sbin/xtables-nft-multi base/bin
    cd ${debian} && cp -rL --parents ${files.map((file) => file.slice(1))} ${directory}/base`.cwd(directory);
  for (const name of ["iptables", "iptables-save", "iptables-restore"])
    await $`ln -s xtables-nft-multi base/bin/${name}`.cwd(directory);
  await $`tar -C base -cf base.layer .`.cwd(directory);
  const digestOf = async (layer) =>
    `sha256:${Bun.SHA256.hash(await Bun.file(`${directory}/${layer}`).bytes(), "hex")}`;
  const manifest = [];
  for (const [name, [path, ...args]] of Object.entries(commands)) {
    const program = basename(path);
    await $`tar -C ${dirname(path)} --transform s,^,usr/local/bin/, -chf ${program}.layer ${program}`.cwd(
      directory,
    );
    const layers = ["base.layer", `${program}.layer`];
    const rootfs = { type: "layers", diff_ids: await Promise.all(layers.map(digestOf)) };
    const config = { Entrypoint: [program, ...args], Env: ["PATH=/usr/local/bin:/bin", "GOGC=400"] };
    await Bun.write(
      `${directory}/${program}.json`,
      JSON.stringify({ architecture: "amd64", os: "linux", config, rootfs }),
    );
    manifest.push({ RepoTags: [name], Layers: layers, Config: `${program}.json` });
  }
  await Bun.write(`${directory}/manifest.json`, JSON.stringify(manifest));
  await $`tar -cf images.tar *.layer *.json`.cwd(directory);
  return `${directory}/images.tar`;
}

/**
 * Returns a directory for /var/lib/containerd, after the guest's containerd has run these commands of `ctr images`. It runs
 * here, in namespaces of its own, because unpacking would take the emulated processor a quarter of an hour.
 */
export async function imageStore(...commands: string[]): Promise<string> {
  const [directory, debian] = [temporaryDirectory(), await installDebian()];
  const config = `version = 2
    root = "${directory}/store"
    state = "${directory}/state"
    disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
    grpc = {address = "${directory}/socket"}`;
  await Bun.write(`${directory}/config.toml`, config);
  const script = `${debian}/usr/bin/containerd --config ${directory}/config.toml &
    until [ -S ${directory}/socket ]; do kill -0 $!; sleep 0.1; done
    ${commands.map((words) => `${debian}/usr/bin/ctr -a ${directory}/socket -n k8s.io images ${words}`).join("\n")}
    kill $!; wait $!`;
  await outputOf(["unshare", "--mount", "--net", "--pid", "--kill-child", "sh", "-ec", script]);
  return `${directory}/store`;
}

/** Returns an earlier release as one binary. It is compiled ahead of time, because a JIT compiler is very slow in the guest. */
export async function binaryOf(version: string): Promise<string> {
  const bundle = `${dirname(await programOf(version))}/main.js`;
  const directory = await installOnce(`kvraft-${version}-binary`, async (directory) => {
    await $`${process.execPath} build --compile --aot --format=esm --outfile ${directory}/kvraft ${bundle}`.quiet();
  });
  return `${directory}/kvraft`;
}
