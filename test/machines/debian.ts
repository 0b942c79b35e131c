/** The files of the guest's operating system. Fetching and installing them takes minutes, so it happens once. */
import { $ } from "bun";
import { installDebianPackages, installOnce } from "../support/processes/install.ts";

const release = "bookworm";
const packages = [
  ...["linux-image-cloud-amd64", "busybox-static", "zstd", "systemd", "systemd-sysv", "dbus", "udev", "kmod"],
  ...["xfsprogs", "e2fsprogs", "iproute2", "procps", "curl", "etcd-server", "runc", "containerd", "iptables"],
  "rpm",
];

/** Returns the root directory of a Debian with a kernel, systemd, containerd and the unit of etcd. Needs root. */
export function installDebian(): Promise<string> {
  return installOnce(`guest-${release}-${Bun.hash(packages.join()).toString(36)}`, async (root) => {
    const { environment } = await installDebianPackages("mmdebstrap");
    const proxies = (await $`apt-config dump`.text()).match(/^Acquire::https?::Proxy.*$/gim) ?? [];
    const options = [
      ...["--mode=root", "--variant=apt", `--include=${packages.join()}`, "--dpkgopt=force-unsafe-io"],
      ...["doc", "man", "locale"].map((directory) => `--dpkgopt=path-exclude=/usr/share/${directory}/*`),
      ...proxies.map((line) => `--aptopt=${line}`),
    ];
    // Its mounts end with the namespace, even if it is killed.
    await $`unshare --mount mmdebstrap ${options} ${release} ${root} ${await mirror()}`
      .env({ ...process.env, ...environment })
      .quiet();
  });
}

/** The address from which this machine gets Debian. */
async function mirror(): Promise<string> {
  const addresses = await $`apt-get indextargets --no-release-info --format '$(REPO_URI)'`.text();
  const address = addresses.split("\n").find((each) => each.endsWith("/debian/"));
  if (address === undefined)
    throw new Error("Cannot build the guest: no source of apt ends in /debian; add a mirror of Debian");
  return address;
}

/** Returns a directory with `kernel`, `initrd` and the disk `root`, on which systemd starts agent.sh and no other server. */
export async function installImage(): Promise<string> {
  const [debian, agent] = [await installDebian(), `${import.meta.dir}/agent.sh`];
  const version = Bun.hash(`${await Bun.file(agent).text()}${await Bun.file(import.meta.path).text()}`);
  return installOnce(`guest-image-${version.toString(36)}`, async (directory) => {
    const [root, units] = [`${directory}/files`, `${directory}/files/etc/systemd/system`];
    await $`cp -a ${debian} ${root}
      install ${agent} ${root}/usr/local/sbin/agent
      echo ${"[Service]\nExecStart=/usr/local/sbin/agent"} > ${units}/agent.service
      rm ${units}/multi-user.target.wants/* ${units}/timers.target.wants/*
      ln -s ../agent.service ${units}/multi-user.target.wants/
      ln -s /dev/null ${units}/serial-getty@ttyS0.service
      ln -sf /opt/kvraft ${root}/usr/bin/etcd
      echo db1 > ${root}/etc/hostname
      echo 127.0.0.1 localhost db1 > ${root}/etc/hosts
      echo > ${root}/etc/resolv.conf
      mv ${root}/boot/vmlinuz-* ${directory}/kernel
      mv ${root}/boot/initrd.img-* ${directory}/initrd
      mke2fs -q -t ext4 -E lazy_itable_init=0 -d ${root} ${directory}/root 8G && rm -r ${root}`.quiet();
  });
}
