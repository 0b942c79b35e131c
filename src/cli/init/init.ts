import { existsSync, readdirSync, statSync } from "node:fs";
import { hostname } from "node:os";
import { dirname, resolve } from "node:path";
import {
  type Address,
  defaultServerPort,
  formatAddress,
  isLinkLocalHost,
  isLoopbackAddress,
  isLoopbackHost,
  parseAddress,
  placeOf,
} from "../../address/address.ts";
import { hasScheme, parseS3Address, shownAddress } from "../../address/s3-address.ts";
import { defaultDataDir } from "../../config/config.ts";
import { GivenSettings } from "../../config/given-settings.ts";
import { byHostName } from "../../config/own-place.ts";
import { parseServerConfig } from "../../config/server-config.ts";
import { wantedBackupTarget } from "../../config/special-readers.ts";
import { BunClock } from "../../env/bun-clock.ts";
import { lookUpAnywhere } from "../../env/net/system-resolver.ts";
import { newKeyFile, readKeyFile } from "../../env/storage/backup-keys.ts";
import { withTimeout } from "../../env/tasks/waits.ts";
import { shellPath, shellWord } from "../../lib/text.ts";
import { defineCommand, parsedFlag, usageError } from "../args.ts";
import { newClusterKey } from "../cert/key.ts";
import { usualPaths } from "../cluster-sources.ts";
import type { CallOf, Context } from "../context.ts";
import { exitStatus, Interruption } from "../exit-status.ts";
import { stderrFor } from "../output/messages.ts";
import { NewFile, writeNewFile } from "../output/new-file.ts";
import { jsonLine } from "../output/output.ts";
import { initFileName } from "../server/server-file.ts";
import { keepAdvice, writeBackupKey } from "../snapshot/keygen.ts";
import { type Answers, configurationOf, isName } from "./init-file.ts";
import {
  dataDirQuestion,
  httpQuestion,
  meQuestion,
  type Question,
  serversQuestion,
} from "./init-questions.ts";

/** The sentinel that `context.ask` returns after Ctrl-C or Ctrl-D. A typed answer can never equal it. */
const cancelled = "\n";
const lookupMsMax = 2_000;

export const initCommand = defineCommand({
  name: "init",
  summary: "Write the configuration of a server",
  usage: "[file]",
  argumentsMin: 0,
  argumentsMax: 1,
  isShellOnly: true,
  flags: [
    {
      name: "servers",
      value: "HOST[:PORT],...",
      summary: "all servers of the cluster (default: 127.0.0.1; default port: 5001)",
      isRepeatable: true,
    },
    {
      name: "me",
      value: "HOST|N|hostname",
      summary: "this server (default: hostname, which lets each machine find its own entry)",
    },
    { name: "data-dir", value: "DIR", summary: "the directory of this server's data" },
    {
      name: "http",
      value: "HOST:PORT|off",
      summary: "the address of web console and metrics (default: 127.0.0.1:8001)",
    },
    {
      name: "etcd",
      value: "HOST:PORT",
      summary: "the address of etcd's API, such as 0.0.0.0:2379 (default: none)",
    },
    {
      name: "backup-to",
      value: "DIR|s3://BUCKET/PREFIX",
      summary: "make continuous, encrypted backups there; all servers must share a directory (default: none)",
    },
    {
      name: "backup-key",
      value: "FILE",
      summary: "the key that encrypts the backups (default: a new backup.key)",
    },
    { name: "unencrypted", summary: "do not encrypt the backups" },
    { name: "rejoin", summary: "let the server repair a lost or corrupt data directory by itself" },
    {
      name: "cluster-key",
      value: "FILE",
      summary: "the key that the servers share (default: a new cluster.key, if one is needed)",
    },
    { name: "insecure", summary: "let other machines read and write without TLS or a login" },
    { name: "yes", short: "y", summary: "take the defaults without a question" },
  ],
  details: [
    "At a terminal, init asks up to four questions, except for those that flags answer. Without a terminal it takes the",
    "defaults, which give one server on this machine.",
    "",
    "The file is kvraft.yml by default, and - is stdout. An existing file is never overwritten.",
    "The default data directory is /var/lib/kvraft/data for a file below /etc, and data/serverN for any other file.",
    "The file gets its absolute path, so the server finds its data from any working directory.",
    "",
    "A server that other machines can reach is secure, and init writes its key too. Copy the same two files to each",
    "machine: each server finds its own entry by its host name, or by its address.",
    "",
    "All servers need the same backup key. So init makes one only if it writes a file, and either makes the cluster key or",
    "has one server. Otherwise --backup-to needs --backup-key or --unencrypted. No key is ever replaced.",
  ].join("\n"),
  examples: ["kvraft init", "kvraft init --servers db1,db2,db3 --yes"],
  run: async (context, call): Promise<number> => {
    const [path = initFileName] = call.positionals;
    // Fail now if the file cannot be written, before the user spends time on the setup questions.
    if (path !== "-") new NewFile(path).close();
    const answers = await answersOf(context, call, path);
    const text = configurationOf(answers);
    // Validate the file as if for the first server in its list (`me: 0`). The file itself may say `me: hostname`, which
    // would fail here if this machine is not in the list.
    const { warnings } = parseServerConfig(
      text,
      path,
      new GivenSettings({}, new Map([["me", "0"]]), "", context.homeDir),
    );
    const stderr = stderrFor(call.settings.format, context.stderr);
    for (const warning of warnings) stderr.write(`kvraft: warning: ${warning}\n`);
    const { backupTo, servers } = answers;
    if (
      backupTo !== undefined &&
      !hasScheme(backupTo) &&
      !servers.every(({ host }) => host === servers[0]!.host)
    )
      stderr.write(
        `kvraft: Any of the servers may save a backup, so all machines must mount one shared file system at ${backupTo}.\n`,
      );
    if (answers.clusterKey !== undefined && !call.flags.has("cluster-key")) {
      await writeNewFile(answers.clusterKey, newClusterKey(), 0o600);
      stderr.write(
        `kvraft: Wrote the new key ${answers.clusterKey}. Keep it secret: all servers need this same file.\n`,
      );
    }
    if (answers.backupKey !== undefined && !call.flags.has("backup-key")) {
      writeBackupKey(answers.backupKey, (await newKeyFile()).text);
      stderr.write(`kvraft: Wrote the new key ${answers.backupKey}. ${keepAdvice}\n`);
    }
    if (path !== "-") await writeNewFile(path, text, 0o666);
    if (call.settings.format === "json") context.stdout.write(jsonLine({ file: path, text }));
    else context.stdout.write(path === "-" ? text : nextSteps(path, answers));
    return exitStatus.done;
  },
});

type InitCall = CallOf<typeof initCommand>;

async function answersOf(context: Context, call: InitCall, path: string): Promise<Answers> {
  const etcd = parsedFlag(call, "etcd", initCommand, "HOST:PORT", parseAddress);
  const backupTo = backupTargetOf(call);
  const givenKey = givenKeyOf(call);
  const givenBackupKey = await givenBackupKeyOf(call);
  const servers = await answerTo(serversQuestion, context, call);
  const me =
    servers.length === 1 && !call.flags.has("me")
      ? 0
      : await answerTo(meQuestion(servers, hostname()), context, call);
  const place = typeof me === "number" ? me : 0;
  // For a configuration in /etc, propose a data directory in /var/lib/kvraft: the systemd unit may write only there.
  const directory = resolve(path).startsWith("/etc/") ? "/var/lib/kvraft/data" : defaultDataDir(place);
  // With a relative path, a start from another working directory would not find the data.
  const dataDir = resolve(await answerTo(dataDirQuestion(directory), context, call));
  const earlier = servers.slice(0, place).filter(({ host }) => host === servers[place]!.host);
  const http = await answerTo(httpQuestion(servers, earlier.length), context, call);
  const named = await Promise.all(servers.map(addressesOfName));
  const needsIpv6 = named.some(hasOnlyIpv6);
  const isIpv6Loopback = named.every((ips) => ips.length > 0 && ips.every((ip) => ip === "::1"));
  const rejoin = call.flags.has("rejoin");
  const isLocal = [isIpv6Loopback ? [] : servers, http === "off" ? [] : http, etcd ?? []]
    .flat()
    .every(isLoopbackAddress);
  const secure = call.flags.has("insecure") ? false : isLocal ? undefined : true;
  // A server on the data of an earlier one would serve alone, and the other servers could not join it.
  if (secure && servers.length > 1 && !call.flags.has("data-dir") && hasFiles(dataDir))
    throw usageError(
      `${dataDir} has data, but a new cluster needs an empty data directory; run init in another directory, or choose ` +
        "one with --data-dir",
      initCommand,
    );
  const clusterKey = givenKey ?? (secure || rejoin ? freshKeyPathOf(path, "cluster") : undefined);
  const needsBackupKey =
    backupTo !== undefined && givenBackupKey === undefined && !call.flags.has("unencrypted");
  // If init may run once for each server, each would get a key of its own.
  const isOnlyRun = servers.length === 1 || (clusterKey !== undefined && givenKey === undefined);
  if (needsBackupKey && (path === "-" || !isOnlyRun))
    throw usageError(
      'all servers need the same key for their backups; make it once with "kvraft snapshot keygen backup.key", and ' +
        "add --backup-key backup.key, or add --unencrypted",
      initCommand,
    );
  return {
    servers,
    me,
    needsIpv6,
    isIpv6Loopback,
    dataDir,
    http,
    etcd,
    backupTo,
    backupKey: needsBackupKey ? freshKeyPathOf(path, "backup") : givenBackupKey,
    rejoin,
    secure,
    clusterKey,
  };
}

function backupTargetOf({ flags }: InitCall): string | undefined {
  const text = flags.get("backup-to")?.toString();
  if (text === undefined) return undefined;
  const isAddress = hasScheme(text) || /^s3:/i.test(text);
  if (isAddress ? parseS3Address(text) : dataDirQuestion("").parse(text))
    return isAddress ? text : resolve(text);
  throw usageError(`--backup-to is ${shownAddress(text)}, must be ${wantedBackupTarget}`, initCommand);
}

/** Returns none for a name that is unknown, or whose lookup is slow. Such a name counts as one of IPv4. */
async function addressesOfName({ host }: Address): Promise<readonly string[]> {
  if (!isName(host)) return [];
  const lookup = lookUpAnywhere(host);
  const found = await withTimeout(
    new BunClock(),
    lookupMsMax,
    lookup.addresses.catch(() => undefined),
  );
  lookup.cancel();
  return found ?? [];
}

/** Loopback and link-local addresses say nothing about the network, unless the name has only ::1. */
function hasOnlyIpv6(all: readonly string[]): boolean {
  const ips = all.filter((ip) => !isLoopbackHost(ip) && !isLinkLocalHost(ip));
  return ips.length > 0 ? ips.every((ip) => ip.includes(":")) : all.join() === "::1";
}

function givenKeyOf({ flags }: InitCall): string | undefined {
  const given = flags.get("cluster-key")?.toString();
  if (given === undefined) return undefined;
  if (statSync(given, { throwIfNoEntry: false })?.isFile() === true) return resolve(given);
  throw usageError(
    `--cluster-key is ${JSON.stringify(given)}, which is no file; copy it from the first server`,
    initCommand,
  );
}

async function givenBackupKeyOf({ flags }: InitCall): Promise<string | undefined> {
  const [flag, other] = (["backup-key", "unencrypted"] as const).filter((name) => flags.has(name));
  if (other !== undefined) throw usageError(`--${flag} contradicts --${other}; leave out one`, initCommand);
  if (flag !== undefined && !flags.has("backup-to"))
    throw usageError(`--${flag} needs --backup-to`, initCommand);
  const given = flags.get("backup-key")?.toString();
  if (given === undefined) return undefined;
  await readKeyFile(given);
  return resolve(given);
}

function hasFiles(directory: string): boolean {
  return (
    statSync(directory, { throwIfNoEntry: false })?.isDirectory() === true &&
    readdirSync(directory).length > 0
  );
}

function freshKeyPathOf(path: string, kind: "cluster" | "backup"): string {
  const fresh = resolve(dirname(path), `${kind}.key`);
  if (!existsSync(fresh)) return fresh;
  throw usageError(`${fresh} exists; to use it, add --${kind}-key ${shellWord(fresh)}`, initCommand);
}

async function answerTo<Answer>(
  question: Question<Answer>,
  context: Context,
  { flags, repeated }: InitCall,
): Promise<Answer> {
  const { flag, text, proposal, wanted } = question;
  const mayAsk = context.stdin.isTerminal && !flags.has("yes") && !flags.has(flag);
  let given = [...new Set(repeated?.get(flag))].join(",") || (flags.get(flag)?.toString() ?? proposal);
  for (let attempt = 1; ; attempt++) {
    if (mayAsk) {
      context.stderr.write(attempt === 1 ? `${text}\n` : `The answer must be ${wanted}.\n`);
      const line = await context.ask(proposal === undefined ? "> " : `[${proposal}] > `, cancelled);
      if (line === cancelled) throw new Interruption(exitStatus.interrupted);
      given = line.trim() || proposal;
    }
    const answer = given === undefined ? undefined : question.parse(given);
    if (answer !== undefined) return answer;
    if (!mayAsk)
      throw usageError(`--${flag} is ${JSON.stringify(given) ?? "missing"}, must be ${wanted}`, initCommand);
  }
}

function nextSteps(path: string, answers: Answers): string {
  const { servers, rejoin, secure } = answers;
  if (secure) return secureSteps(path, answers);
  const endpoints = `-e ${shellWord(servers.map(formatAddress).join(","))}`;
  const who = secure === undefined ? "on this machine" : "who reaches the port";
  const access = `Anybody ${who} can read and write, until you enable TLS and authentication.`;
  const flag = placeOf(servers[0]!) === `127.0.0.1:${defaultServerPort}` ? "" : ` ${endpoints}`;
  if (servers.length === 1 && !rejoin)
    return [
      `Wrote ${path}.`,
      `  Start this server:  kvraft server ${shellPath(path)}`,
      "Then, in another terminal:",
      `  Store a value:      kvraft put greeting hello${flag}`,
      `  Read it:            kvraft get greeting${flag}`,
      `  Open the REPL:      kvraft repl${flag}`,
      `  Open the console:   kvraft console${flag}`,
      access,
      "",
    ].join("\n");
  return [
    `Wrote ${path}. The cluster forms when all of its servers have started${rejoin ? ", and you have asked for it" : ""}.`,
    ...(answers.backupKey === undefined ? [] : copySteps(answers)),
    `  Start this server:  kvraft server ${shellPath(path)}`,
    ...(rejoin ? [`  Form it, once:      kvraft form ${endpoints}`] : []),
    `  See the cluster:    kvraft status ${endpoints}`,
    `  Open the console:   kvraft console ${endpoints}`,
    access,
    "",
  ].join("\n");
}

function copySteps({ servers, me, clusterKey, backupKey }: Answers): string[] {
  if (servers.length === 1) return [];
  const paths = [clusterKey ?? [], backupKey ?? []].flat();
  const keys = paths.length > 1 ? "the keys" : "the key";
  const copies = me === byHostName ? `it and ${keys}` : keys;
  return [`Copy ${copies} to the other machines, where ${keys} must be ${paths.join(" and ")} too.`];
}

function secureSteps(path: string, answers: Answers): string {
  const { servers, rejoin } = answers;
  const file = usualPaths.some((usual) => resolve(usual) === resolve(path)) ? "" : ` -c ${shellPath(path)}`;
  return [
    `Wrote ${path}.${servers.length > 1 ? " The cluster forms when all of its servers have started." : ""}`,
    ...copySteps(answers),
    `  Start the server:      kvraft server ${shellPath(path)}`,
    ...(rejoin ? [`  Form it, once:         kvraft form${file}`] : []),
    `  See the cluster:       kvraft status${file}`,
    `  Open the web console:  kvraft console${file}`,
    `  Admit an application:  kvraft user add shop --prefix shop/ --url${file}`,
    "All traffic is encrypted. Only the key and the users that you add give access.",
    "",
  ].join("\n");
}
