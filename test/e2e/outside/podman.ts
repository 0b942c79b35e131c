/** Machines with Debian's Podman and runc. Each has its own network namespace, and keeps all its state in one directory. */
import { mkdirSync, writeFileSync } from "node:fs";
import { installDebianPackages } from "../../support/processes/install.ts";
import { atEnd, temporaryDirectory } from "../../support/processes/processes.ts";
import { RoutedNetwork } from "../routed-network.ts";
import { outputOf } from "./programs.ts";

export interface PodmanMachine {
  readonly directory: string;
  readonly address: string;
  /** The start of a command that runs a program in the machine's network. */
  readonly entrance: string[];
  /** Runs a script of bash in `directory`, and returns its output. Rejects at the first command that fails. */
  shell(script: string): Promise<string>;
}

/** `hosts` has the names of each machine, which all containers can resolve. Throws where containers cannot run. */
export async function startMachines(hosts: string[][]): Promise<PodmanMachine[]> {
  if (process.getuid() !== 0 || Bun.which("ip") === null)
    throw new Error("Cannot run the image under Podman: that needs root and iproute2; run this test as root");
  const { root, environment } = await installDebianPackages("podman", "runc");
  const network = new RoutedNetwork(`kvc${process.pid}`, 1 + (process.pid % 250), hosts.length);
  atEnd(() => network.close());
  const hostsFile = hosts.map((names, at) => `${network.address(at)} ${names.join(" ")}\n`).join("");
  return hosts.map((_, at) => {
    const directory = temporaryDirectory();
    mkdirSync(`${directory}/.config/containers`, { recursive: true });
    writeFileSync(
      `${directory}/.config/containers/policy.json`,
      '{"default": [{"type": "insecureAcceptAnything"}]}',
    );
    writeFileSync(`${directory}/hosts`, hostsFile);
    writeFileSync(
      `${directory}/containers.conf`,
      `[containers]
      base_hosts_file = "${directory}/hosts"
      seccomp_profile = "${root}/usr/share/containers/seccomp.json"
      default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
      dns_servers = ["127.0.0.1"]
      http_proxy = false
      log_driver = "k8s-file"
      [network]
      network_backend = "cni"
      network_config_dir = "${directory}/networks"
      [engine]
      runtime = "${root}/usr/sbin/runc"
      runtime_supports_json = ["runc"]
      conmon_path = ["${root}/usr/bin/conmon"]
      conmon_env_vars = ["LD_LIBRARY_PATH=${environment.LD_LIBRARY_PATH}", "PATH=${environment.PATH}",
        "CONTAINERS_CONF=${directory}/containers.conf"]
      cgroup_manager = "cgroupfs"
      events_logger = "none"
      lock_type = "file"
      tmp_dir = "${directory}/libpod"
      image_copy_tmp_dir = "${directory}"`,
    );
    // A relative parent keeps the containers below the cgroup of this process, and within its limits.
    const podman = `podman() {
      if [ "$1" = run ]; then set -- run --pull never --cgroups no-conmon --cgroup-parent . "\${@:2}"; fi
      command podman --root ${directory}/storage --runroot ${directory}/run --storage-driver vfs "$@"
    }`;
    // Unlike `ip netns exec`, this keeps the cgroups mounted.
    const entrance = ["nsenter", `--net=/run/netns/${network.on(at).at(-1)}`];
    const env = { ...environment, HOME: directory, CONTAINERS_CONF: `${directory}/containers.conf` };
    const bash = (script) => ["bash", "-ec", `${podman}\n${script}`];
    atEnd(() => outputOf(bash("podman rm --all --force --time 0"), { env }));
    const shell = async (script) =>
      (await outputOf([...entrance, ...bash(script)], { env, cwd: directory })).trim();
    return { directory, address: network.address(at), entrance, shell };
  });
}
