/** Containers as plain processes. They use only namespaces and bind mounts, which need root. */
import { chmodSync, chownSync, copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary } from "../../../support/processes/binary.ts";
import { temporaryDirectory } from "../../../support/processes/processes.ts";

/** Each container has its own version of these directories. The rest of its files are the machine's. */
const ownDirectories = ["etc", "var", "usr/local", "tmp"];

const containerfile = readFileSync(join(import.meta.dir, "../../../../ops/container/Containerfile"), "utf8");
const instruction = (name) => new RegExp(`^${name} (.*)`, "m").exec(containerfile)[1];

/** Returns the directory that is /usr/local in an image. It has the binary under test, or a `release` from `programOf`. */
export function makeImage(release?: string): string {
  const directory = temporaryDirectory();
  const program = join(directory, "bin/kvraft");
  mkdirSync(join(directory, "bin"));
  if (release === undefined) copyFileSync(binary, program);
  else {
    copyFileSync(process.execPath, join(directory, "bin/bun"));
    copyFileSync(join(release, "../main.js"), join(directory, "bin/main.js"));
    writeFileSync(join(directory, "main.ts"), 'import "./bin/main.js";\n');
    writeFileSync(program, '#!/bin/sh\nexec bun /usr/local/bin/main.js "$@"\n');
  }
  Bun.spawnSync(["chmod", "-R", "a+rX", directory]);
  chmodSync(program, 0o755);
  return directory;
}

/** Makes the directory of a volume, with these files, as the kubelet does for a pod with `fsGroup`. */
export function makeVolume(group: number, files = {}, mode = 0o644): string {
  const directory = temporaryDirectory();
  chownSync(directory, 0, group);
  chmodSync(directory, 0o2775);
  for (const [name, content] of Object.entries(files)) {
    writeFileSync(join(directory, name), content);
    chmodSync(join(directory, name), mode);
  }
  return directory;
}

/** Returns the pod's user and groups. Those that it leaves open are assigned as by OpenShift, and have no name. */
export function idsOf({ spec }) {
  return { runAsUser: 1000650000, runAsGroup: 0, fsGroup: 1000650000, ...spec.securityContext };
}

/**
 * Returns the start of a command that runs a program with the user and the mounts of the pod's container. `directories` has the
 * directory of each volume, and `files` further files by their place in the container.
 */
export function enter({ metadata, spec }, image: string, directories, files): string[] {
  const bind = (from, to, flags = "--bind") => `mount -n --no-canonicalize ${flags} '${from}' '${to}'`;
  const { runAsUser, runAsGroup, fsGroup } = idsOf({ spec });
  const steps = [
    `hostname ${spec.hostname ?? metadata.name}`,
    `umask 022 && cd '${temporaryDirectory()}' && mkdir -p ${ownDirectories.join(" ")} .${instruction("WORKDIR")}`,
    bind(image, "usr/local"),
    ...Object.entries(files).map(([place, file]) => `touch .${place} && ${bind(file, `.${place}`)}`),
    ...(spec.containers[0].volumeMounts ?? []).flatMap(({ name, mountPath, readOnly }) => [
      `mkdir -p .${mountPath}`,
      bind(directories[name], `.${mountPath}`, readOnly ? "--bind -o ro" : "--bind"),
    ]),
    ...ownDirectories.map((directory) => bind(directory, `/${directory}`, "--rbind")),
    `cd ${instruction("WORKDIR")}`,
    `exec setpriv --reuid ${runAsUser} --regid ${runAsGroup} --groups ${fsGroup} --no-new-privs "$@"`,
  ];
  return ["unshare", "--mount", "--uts", "sh", "-c", steps.join(" && "), "sh"];
}

export function commandOf({ command, args }): string[] {
  return [...(command ?? JSON.parse(instruction("ENTRYPOINT"))), ...args];
}

export function environmentOf({ metadata, spec }) {
  return {
    PATH: "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    HOME: "/",
    HOSTNAME: spec.hostname ?? metadata.name,
    ...Object.fromEntries((spec.containers[0].env ?? []).map(({ name, value }) => [name, value])),
  };
}

/** Whether this machine lets a process have its own mounts and another user. */
export function canContain(): boolean {
  const script = "mount -n --rbind /tmp /var && setpriv --reuid 1 --regid 1 --groups 1 --no-new-privs true";
  return (
    Bun.which("unshare") !== null &&
    Bun.spawnSync(["unshare", "--mount", "--uts", "sh", "-c", script]).success
  );
}
