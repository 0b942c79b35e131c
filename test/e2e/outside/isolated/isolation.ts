/** Runs programs that would change a machine, with their own mounts, network, host name and processes. This needs root. */
import { existsSync } from "node:fs";

const mark = "/run/kvraft-isolated";
const script = `set -e
mount -n -t tmpfs tmpfs /run
mkdir /run/etc
for name in alternatives ld.so.cache passwd group nsswitch.conf; do
  if [ -e /etc/$name ]; then cp -a /etc/$name /run/etc; fi
done
echo '127.0.0.1 localhost' > /run/etc/hosts
mount -n --bind /run/etc /etc
mount -n -t tmpfs tmpfs /var/lib
ip link set lo up
touch ${mark}
"$@"`;

/** The command gets a private /etc, /var/lib and /run, and no way to another machine. Its children end with it. */
export function isolated(command: string[]): string[] {
  const namespaces = [
    "--mount",
    "--propagation=private",
    "--net",
    "--uts",
    "--pid",
    "--mount-proc",
    "--kill-child",
  ];
  return ["unshare", ...namespaces, "sh", "-c", script, "sh", ...command];
}

export const canIsolate = Bun.which("unshare") !== null && Bun.spawnSync(isolated(["true"])).success;

export function assertIsolated(): void {
  if (!existsSync(mark))
    throw new Error("Cannot run this file alone: it would change the machine; run deployments.long.test.ts");
}
