import { $ } from "bun";
import { binary } from "../e2e/binary.ts";
import { temporaryFolder } from "../e2e/processes.ts";
import { installDebian } from "./debian.ts";

/** Returns an archive for `ctr images import`, with an image for each name and command. All have kvraft, glibc and busybox. */
export async function packImages(commands: Record<string, string[]>): Promise<string> {
  const [folder, debian] = [temporaryFolder(), await installDebian()];
  const glibc = `${debian}/lib/x86_64-linux-gnu`;
  await $`mkdir -p root/bin root/lib root/lib64 root/tmp
    cp ${binary} root/bin/kvraft && ln -s kvraft root/bin/etcd && cp ${debian}/bin/busybox root/bin
    cp ${["c.so.6", "m.so.6", "dl.so.2", "pthread.so.0"].map((name) => `${glibc}/lib${name}`)} root/lib
    cp ${glibc}/ld-linux-x86-64.so.2 root/lib64 && tar -C root -cf layer .`.cwd(folder);
  const rootfs = {
    type: "layers",
    diff_ids: [`sha256:${Bun.SHA256.hash(await Bun.file(`${folder}/layer`).bytes(), "hex")}`],
  };
  const manifest = [];
  for (const [name, command] of Object.entries(commands)) {
    const [path, config] = [`${manifest.length}.json`, { Entrypoint: command, Env: ["PATH=/bin"] }];
    await Bun.write(
      `${folder}/${path}`,
      JSON.stringify({ architecture: "amd64", os: "linux", config, rootfs }),
    );
    manifest.push({ RepoTags: [name], Layers: ["layer"], Config: path });
  }
  await Bun.write(`${folder}/manifest.json`, JSON.stringify(manifest));
  await $`tar -cf images.tar layer *.json`.cwd(folder);
  return `${folder}/images.tar`;
}
