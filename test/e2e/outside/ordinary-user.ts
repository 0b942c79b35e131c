/** Runs programs without root, also if the tests have it. */
import { $ } from "bun";

const isRoot = process.getuid!() === 0;
const nobody = 65534;

/** The words before such a program. A user namespace would not do for root: its user could still write to all files of root. */
export const asUser = isRoot ? ["setpriv", `--reuid=${nobody}`, `--regid=${nobody}`, "--clear-groups"] : [];

export const asUserInOwnNetwork = [
  ...["unshare", isRoot ? "-n" : "-rn", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"],
  ...asUser,
];

export async function giveToUser(directory: string): Promise<void> {
  if (isRoot) await $`chown -R ${nobody}:${nobody} ${directory}`;
}
