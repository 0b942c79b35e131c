/** Does what kvraft's messages say. A message that it cannot follow, or that would destroy data, fails the test. */
import { until } from "../../../support/wait.ts";
import type { Life } from "./life.ts";
import type { Server } from "./site.ts";

export function checkHarmless(text: string): void {
  const harm = /\bwipe|\b(empty|delete|remove) (the|its|their|all) (data )?director|"kvraft form"/i.exec(
    text,
  );
  if (harm !== null) throw new Error(`A message advises "${harm[0]}": ${text}`);
}

/** These conditions end by themselves while all servers run. */
const passing = new Set(
  ["Unreachable", "OtherTerm", "Forming", "Joining", "Rejoining", "TakingOver", "Behind", "Stopping"].concat(
    ["EventLoop", "Log", "Store", "Apply", "Commit"].map((part) => `${part}Stalled`),
  ),
);

type Remedy = (life: Life, server: Server, text: string) => Promise<unknown> | undefined;

const byCode: Record<string, Remedy> = {
  ServersOutdated: (life, server, remedy) => {
    if (!life.habits.heedsWarnings) return;
    // The lines are right only once each member has caught up.
    const lines = remedy.match(/(?<=`)\w+: [^`]*/g);
    if (!life.site.servers.every(({ address }) => lines[0].includes(address))) return;
    server.write(...lines);
    return life.restart([server]);
  },
  TwoClusters: (life, server, remedy) => {
    const [, member] =
      /move the new directory aside, start it with --join (\S+), and run "kvraft member replace OLD=NEW"/.exec(
        remedy,
      ) ?? [];
    if (member === undefined) throw new Error(`There are two clusters: ${remedy}`);
    return life.replace(server, member);
  },
  NoQuorum: (life, _, remedy) => {
    const { servers } = life.site;
    const lacksAddress = servers.some(({ listed }) =>
      servers.some(({ address }) => !listed.includes(address)),
    );
    if (!life.haveAllMoved || !lacksAddress) return;
    if (!/If members have moved, list all new addresses in servers/.test(remedy))
      throw new Error(`No remedy names the new addresses: ${remedy}`);
    life.listAll();
    return life.restart(servers);
  },
  Corrupt: (life, server, remedy) => {
    if (server.file.has("rejoin") && server.listed.length > 1) return;
    return byRefusal.find(([pattern]) => pattern.test(remedy))[1](life, server, remedy);
  },
  DiskLow: () => undefined,
};

/** A refused start has no code, so its remedy is known by the commands and settings that it names. */
const byRefusal: [RegExp, Remedy][] = [
  [
    /member replace.*snapshot restore/,
    (life, server) => (life.site.servers.length > 1 ? life.replace(server) : life.restore()),
  ],
  [/aside, start it with --join \S+, and run kvraft member replace/, (life, server) => life.replace(server)],
  [/set "dataDir: /, async (_, server, text) => restartWith(server, /"(dataDir: [^"]*)"/.exec(text)[1])],
  [
    /remove protocols/,
    async (_, server) => {
      server.file.delete("protocols");
      restartWith(server);
    },
  ],
  [
    /list it at index/,
    async (_, server, text) => {
      const index = Number(/list it at index (\d+)/.exec(text)[1]);
      const others = server.listed.filter((address) => address !== server.address);
      if (index > others.length) throw new Error(`The list has no such index: ${text}`);
      restartWith(
        server,
        `servers: [${others.toSpliced(index, 0, server.address).join(", ")}]`,
        `me: ${index}`,
      );
    },
  ],
];

function restartWith(server: Server, ...lines: string[]): void {
  server.write(...lines);
  server.start();
}

/** Follows the messages until the cluster is healthy, and has no warning that the user heeds. */
export async function settle(life: Life): Promise<void> {
  const { site } = life;
  const isSettled = async () => {
    for (const server of site.servers) checkHarmless(server.log.replaceAll(/.* info .*/g, ""));
    const ended = site.servers.find(({ isRunning }) => !isRunning);
    if (ended !== undefined) {
      const refusal = ended.log.match(/.* error .*/g)?.at(-1) ?? ended.log;
      site.note(`${ended.address} has ended: ${refusal}`);
      const [, remedy] = byRefusal.find(([pattern]) => pattern.test(refusal)) ?? [];
      if (remedy === undefined) throw new Error(`Cannot follow the refusal: ${refusal}`);
      await remedy(life, ended, refusal);
      return false;
    }
    const { stdout } = await site.kvraft(["health", "--wait", "1s", "-o", "json"]);
    if (stdout === "") return false;
    const { health, summary, conditions } = JSON.parse(stdout);
    for (const { code, remedy } of conditions) if (code !== "Rejoining") checkHarmless(remedy);
    for (const { address, code, remedy } of conditions) {
      const server = site.servers.find((each) => each.address === address);
      if (passing.has(code) || server === undefined) continue;
      if (!(code in byCode)) throw new Error(`Cannot follow the remedy of ${code}: ${remedy}`);
      const work = byCode[code](life, server, remedy);
      if (work === undefined) continue;
      site.note(`follows ${code} at ${address}: ${remedy}`);
      await work;
      return false;
    }
    const count = site.servers.length;
    return health === "healthy" && summary.startsWith(`${count} of ${count} members`);
  };
  await until("the cluster is healthy", isSettled);
  life.haveAllMoved = false;
}

/** Follows what `member add`, `remove` or `replace` has printed. A user who heeds no warnings follows only that of loopback. */
export async function followPrinted(life: Life, stderr: string): Promise<void> {
  checkHarmless(stderr);
  const { servers } = life.site;
  if (life.habits.heedsWarnings)
    for (const [, address, lines] of stderr.matchAll(/^ {2}(\S+).*:\n((?: {4}.*\n)+)/gm)) {
      const server = servers.find((each) => each.address === address);
      server.write(...lines.trim().split(/\n +/));
    }
  const [, local] = /(\S+) is a loopback address.*Move that member/.exec(stderr) ?? [];
  if (local !== undefined) await life.leaveLoopback(servers.find(({ address }) => address === local));
}
