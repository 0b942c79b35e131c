/**
 * Writes the OCI image layouts WORK/image and WORK/image-kubeadm from the layers WORK/ARCHITECTURE-{base,program}.tar.
 *
 *     bun oci-layouts.ts WORK USER ARCHITECTURE...
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { description, license, version } from "../../package.json";
import { apiVersion } from "../../src/protocols/etcd/version.ts";

const [work, user, ...architectures] = process.argv.slice(2);
const created = new Date(1000 * Number(process.env["SOURCE_DATE_EPOCH"])).toISOString();
const revision = Bun.spawnSync(["git", "rev-parse", "HEAD"]).stdout.toString().trim();
/** glibc and the runtime's JavaScriptCore are under the LGPL, and Mozilla's CA certificates under the MPL. */
const licenses = `${license} AND LGPL-2.1-or-later AND MPL-2.0`;
const digestOf = (bytes: Uint8Array): string => `sha256:${Bun.SHA256.hash(bytes, "hex")}`;

const platforms = architectures.map((architecture) => {
  const layers = ["base", "program"].map((name) => readFileSync(`${work}/${architecture}-${name}.tar`));
  return { architecture, diffIds: layers.map(digestOf), layers: layers.map((tar) => Bun.gzipSync(tar)) };
});

function writeLayout(directory: string, name: string, runAs: string): void {
  mkdirSync(`${directory}/blobs/sha256`, { recursive: true });
  const blob = (type: string, bytes: Uint8Array) => {
    const digest = digestOf(bytes);
    writeFileSync(`${directory}/blobs/${digest.replace(":", "/")}`, bytes);
    return { mediaType: `application/vnd.oci.image.${type}`, digest, size: bytes.length };
  };
  const json = (kind: string, content: object) => blob(`${kind}.v1+json`, Buffer.from(JSON.stringify(content)));
  const head = (kind: string) => ({ schemaVersion: 2, mediaType: `application/vnd.oci.image.${kind}.v1+json` });
  const labels = Object.entries({ title: "kvraft", description, version, revision, licenses });
  // The image sets no KVRAFT_ variables, because they would override a mounted configuration.
  const config = {
    User: runAs,
    Env: ["PATH=/usr/local/bin"],
    Entrypoint: ["kvraft"],
    Cmd: ["server"],
    WorkingDir: "/var/lib/kvraft",
    Volumes: { "/var/lib/kvraft": {} },
    ExposedPorts: { "5001/tcp": {}, "8001/tcp": {} },
    Labels: Object.fromEntries(labels.map(([key, text]) => [`org.opencontainers.image.${key}`, text])),
  };
  const manifests = platforms.map(({ architecture, diffIds, layers }) => {
    const platform = { architecture, os: "linux" };
    const [rootfs, history] = [{ type: "layers", diff_ids: diffIds }, layers.map(() => ({ created }))];
    const manifest = {
      ...head("manifest"),
      config: json("config", { created, ...platform, config, rootfs, history }),
      layers: layers.map((bytes) => blob("layer.v1.tar+gzip", bytes)),
    };
    return { ...json("manifest", manifest), platform };
  });
  const annotations = { "org.opencontainers.image.ref.name": name, "io.containerd.image.name": name };
  const index = { ...json("index", { ...head("index"), manifests }), annotations };
  writeFileSync(`${directory}/index.json`, JSON.stringify({ ...head("index"), manifests: [index] }));
  writeFileSync(`${directory}/oci-layout`, '{"imageLayoutVersion":"1.0.0"}');
}

writeLayout(`${work}/image`, `localhost/kvraft:${version}`, `${user}:${user}`);
// kubeadm wants an image named etcd, with etcd's version in its tag, and gives it files that only root can read.
writeLayout(`${work}/image-kubeadm`, `localhost/etcd:${apiVersion}-kvraft-${version}`, "0:0");
