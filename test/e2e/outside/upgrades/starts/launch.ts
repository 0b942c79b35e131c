/** Starts a server in a situation. This runs on a machine of its own, so the ports are fixed. */
import { cpSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cleanEnvironment } from "../../../../support/processes/binary.ts";
import { directories, type Situation } from "./situations.ts";

export interface Member {
  readonly port: number;
  readonly ports: readonly number[];
  readonly dataDir: string;
  readonly command?: string;
  readonly flag?: string;
  readonly spelling?: string;
  readonly listen?: string;
  readonly clients?: string;
}

export const movedPort = 5009;
/** The port of etcd's API of a member that is not the subject of the test. */
export const clientPortOf = (port: number) => port + 1000;

/** Writes the member's configuration beside its directory, and returns the path. */
export function writeConfig({
  port,
  ports,
  dataDir,
  spelling = "127.0.0.1",
  listen = "none",
  clients,
}: Member) {
  const settings = {
    me: ports.indexOf(port),
    servers: ports.map((each) => `${spelling}:${each}`),
    dataDir,
    ...(listen !== "none" && { listen: `${listen}:${port}` }),
    ...(clients && { etcd: { listen: clients.split(",") } }),
  };
  writeFileSync(`${dataDir}.yml`, JSON.stringify(settings));
  return `${dataDir}.yml`;
}

function serverWords(member: Member): string[] {
  const via = `127.0.0.1:${member.port === 5001 ? 5002 : 5001}`;
  const flags = { join: ["--join", via], force: ["--force-new-cluster"] }[member.flag] ?? [];
  return ["server", writeConfig(member), ...flags];
}

function etcdWords({ port, ports, dataDir, flag, spelling = "127.0.0.1", listen = "none", clients }: Member) {
  const peerUrl = (each: number, host = spelling) => `http://${host}:${each}`;
  const clientUrls = (clients ?? `127.0.0.1:${clientPortOf(port)}`).replaceAll(/^|(?<=,)/g, "http://");
  // A member keeps its name when it moves.
  const nameOf = (each: number) => (each === port ? dataDir.split("/").at(-1) : each);
  return [
    "etcd",
    `--name=m${nameOf(port)}`,
    `--data-dir=${dataDir}`,
    `--initial-cluster=${ports.map((each) => `m${nameOf(each)}=${peerUrl(each)}`).join(",")}`,
    `--initial-advertise-peer-urls=${peerUrl(port)}`,
    `--listen-peer-urls=${peerUrl(port, listen === "none" ? spelling : listen)}`,
    `--listen-client-urls=${clientUrls}`,
    `--advertise-client-urls=${clientUrls}`,
    ...({ join: ["--initial-cluster-state=existing"], force: ["--force-new-cluster"] }[flag] ?? []),
  ];
}

/** The log goes to a file beside the directory. */
export function launch(program: string, member: Member) {
  const words = member.command === "etcd" ? etcdWords(member) : serverWords(member);
  // A server must not outlive a test that is killed.
  const command = ["setpriv", "--pdeathsig=KILL", program, ...words];
  const stderr = Bun.file(`${member.dataDir}.log`);
  return Bun.spawn(command, { env: cleanEnvironment({ KVRAFT_SECURE: "false" }), stdout: "ignore", stderr });
}

/** Copies the directories of a situation from `fixtures` into `work`, and returns the server and the others that run. */
export function stage(situation: Situation, fixtures: string, work: string) {
  const { from, cluster, port, ports } = directories[situation.directory];
  rmSync(work, { recursive: true, force: true });
  mkdirSync(work);
  const copy = (source: string | undefined, name: number) => {
    if (source !== undefined) cpSync(join(fixtures, source), join(work, `${name}`), { recursive: true });
    return join(work, `${name}`);
  };
  const own = situation.address === "new" ? movedPort : port;
  const moved = ports.map((each) => (each === port ? own : each));
  const listed = { unchanged: moved, reordered: [...moved.slice(1), moved[0]], shrunk: [own] }[
    situation.list
  ];
  const members = cluster === "grown" ? directories.joined.ports : ports;
  const others = situation.others === "running" ? members.filter((each) => each !== port) : [];
  return {
    subject: { ...situation, port: own, ports: listed, dataDir: copy(from, port) },
    others: others.map((each) => ({
      port: each,
      ports: members,
      dataDir: copy(`${cluster}/${each}`, each),
      command: cluster === "etcd" ? "etcd" : "server",
    })),
  };
}
