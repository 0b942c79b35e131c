import { basename, dirname } from "node:path";
import { $ } from "bun";
import { installOnce } from "../e2e/outside/install.ts";
import { outputOf } from "../e2e/outside/programs.ts";
import { programOf } from "../e2e/outside/release-programs.ts";
import { temporaryFolder } from "../e2e/processes.ts";
import { installDebian } from "./debian.ts";

/**
 * Returns an archive for `ctr images import`, with an image for each name. Its command begins with a static program of this
 * machine. All images have iptables, for kube-proxy.
 */
export async function packImages(commands: Record<string, string[]>): Promise<string> {
  const [folder, debian] = [temporaryFolder(), await installDebian()];
  const libraries = await $`chroot ${debian} ldd /usr/sbin/xtables-nft-multi`.text();
  const files = [...new Set(libraries.match(/\/lib\S*/g)), "/usr/lib/x86_64-linux-gnu/xtables"];
  await $`mkdir -p base/bin && cp ${debian}/usr/sbin/xtables-nft-multi base/bin
    cd ${debian} && cp -rL --parents ${files.map((file) => file.slice(1))} ${folder}/base`.cwd(folder);
  for (const name of ["iptables", "iptables-save", "iptables-restore"])
    await $`ln -s xtables-nft-multi base/bin/${name}`.cwd(folder);
  await $`tar -C base -cf base.layer .`.cwd(folder);
  const digestOf = async (layer) =>
    `sha256:${Bun.SHA256.hash(await Bun.file(`${folder}/${layer}`).bytes(), "hex")}`;
  const manifest = [];
  for (const [name, [path, ...args]] of Object.entries(commands)) {
    const program = basename(path);
    await $`tar -C ${dirname(path)} --transform s,^,usr/local/bin/, -chf ${program}.layer ${program}`.cwd(
      folder,
    );
    const layers = ["base.layer", `${program}.layer`];
    const rootfs = { type: "layers", diff_ids: await Promise.all(layers.map(digestOf)) };
    const config = { Entrypoint: [program, ...args], Env: ["PATH=/usr/local/bin:/bin", "GOGC=400"] };
    await Bun.write(
      `${folder}/${program}.json`,
      JSON.stringify({ architecture: "amd64", os: "linux", config, rootfs }),
    );
    manifest.push({ RepoTags: [name], Layers: layers, Config: `${program}.json` });
  }
  await Bun.write(`${folder}/manifest.json`, JSON.stringify(manifest));
  await $`tar -cf images.tar *.layer *.json`.cwd(folder);
  return `${folder}/images.tar`;
}

/**
 * Returns a directory for /var/lib/containerd, after the guest's containerd has run these commands of `ctr images`. It runs
 * here, in namespaces of its own, because unpacking would take the emulated processor a quarter of an hour.
 */
export async function imageStore(...commands: string[]): Promise<string> {
  const [folder, debian] = [temporaryFolder(), await installDebian()];
  const config = `version = 2
    root = "${folder}/store"
    state = "${folder}/state"
    disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
    grpc = {address = "${folder}/socket"}`;
  await Bun.write(`${folder}/config.toml`, config);
  const script = `${debian}/usr/bin/containerd --config ${folder}/config.toml &
    until [ -S ${folder}/socket ]; do kill -0 $!; sleep 0.1; done
    ${commands.map((words) => `${debian}/usr/bin/ctr -a ${folder}/socket -n k8s.io images ${words}`).join("\n")}
    kill $!; wait $!`;
  await outputOf(["unshare", "--mount", "--net", "--pid", "--kill-child", "sh", "-ec", script]);
  return `${folder}/store`;
}

/** Returns an earlier release as one binary. It is compiled ahead of time, because a JIT compiler is very slow in the guest. */
export async function binaryOf(version: string): Promise<string> {
  const bundle = `${dirname(await programOf(version))}/main.js`;
  const folder = await installOnce(`kvraft-${version}-binary`, async (folder) => {
    await $`${process.execPath} build --compile --aot --format=esm --outfile ${folder}/kvraft ${bundle}`.quiet();
  });
  return `${folder}/kvraft`;
}
