// Goal: `.ci/install-tools --check` names the option that a container lacks. Method: a guest with cgroup v2 gets the namespaces
// that Docker gives a privileged container by default.
import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../support/processes/processes.ts";
import { Guest } from "./guest.ts";

afterAll(cleanUp);

test("the probes fail with a container's own cgroups or devices, and pass with those of the host", async () => {
  await using guest = await Guest.start({ files: [`${import.meta.dir}/../../.ci/install-tools`] });
  await guest.run(`modprobe loop
    for program in chromium zsh fish groff ip nft; do type $program || ln -s /bin/true /usr/bin/$program; done`);
  const check = (setUp, flags = "", part = "storage") =>
    guest.run(
      `systemd-run -q --scope unshare --mount ${flags} sh -ec '${setUp}; /opt/install-tools --check ${part}' || echo failed`,
    );
  const ownDevices = "mount -t tmpfs dev /mnt; cp -a /dev/loop* /dev/null /mnt; mount --move /mnt /dev";
  const ownCgroups = "umount /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup";
  expect(await check(ownDevices)).toMatch(/^[^\n]*loop devices.* -v \/dev:\/dev\nfailed$/);
  expect(await check(ownCgroups, "--cgroup")).toMatch(
    /^[^\n]*memory.max: Permission denied.* --cgroupns=host\nfailed$/,
  );
  expect(await check(ownCgroups, "--cgroup", "worlds")).toBe("");
  expect(await check("mount --bind /bin/false $(command -v nft)", "", "chaos")).toContain("install nftables");
  expect(await check("true")).toBe("");
  expect(await guest.run("udevadm settle; losetup; find /sys/fs/cgroup -name 'kvraft-probe-*'")).toBe("");
});
