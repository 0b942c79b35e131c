import type { Situation } from "./situations.ts";

interface Difference {
  /** The first release that serves less. */
  readonly since: string;
  readonly reason: string;
  /** Words of that release's section in the changelog. */
  readonly changelog: string;
  readonly covers: (situation: Situation, loss: string) => boolean;
}

/** The situations in which a release serves less than an earlier one on purpose. */
export const intended: readonly Difference[] = [
  {
    since: "0.13.0",
    reason: "The server ignored the address that it was told to listen on, and took ::1 from its name.",
    changelog: "`listen` and `peerListen` on 127.0.0.1 were ignored for a server named `localhost`",
    covers: ({ spelling, listen, command }, loss) =>
      spelling === "localhost" &&
      (listen === "127.0.0.1" || (listen === "none" && command === "etcd")) &&
      /^it does not answer at \[::1\]:500\d$/.test(loss),
  },
  {
    since: "0.13.0",
    reason: "An empty server formed a second cluster, while its old cluster dialled it as a member.",
    changelog: "A server that listed only itself formed a second cluster after the loss of its disk",
    covers: ({ directory, list, address, command, others }, loss) =>
      directory === "empty, of three" &&
      list === "shrunk" &&
      address !== "new" &&
      command === "server" &&
      others === "running" &&
      /^its (current|local) keys are undefined, not ""$/.test(loss),
  },
];

export function isIntended(earlier: string, situation: Situation, loss: string): boolean {
  return intended.some(
    ({ since, covers }) => Bun.semver.order(earlier, since) < 0 && covers(situation, loss),
  );
}
