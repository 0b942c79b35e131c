import {
  chmodSync,
  lstatSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, resolve } from "node:path";
import { type Address, formatAddress } from "../../address/address.ts";
import { protocolsAdvice } from "../../config/main-port.ts";
import { pemBlocks } from "../../env/crypto/parsed-certificate.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { shellWord } from "../../lib/text.ts";
import { defineCommand, usageError } from "../args.ts";
import { exitStatus } from "../exit-status.ts";
import { stderrFor } from "../output/messages.ts";
import { jsonLine } from "../output/output.ts";
import { keepOutputPrivate } from "../output/secret-output.ts";
import { resolveTarget } from "../resolve-target.ts";

/**
 * Docker keeps quotes and backslashes, so a value must have no character that a shell or systemd would interpret. zsh
 * expands = at the start of a value and after a colon.
 */
const interpreted = /[^\p{L}\p{M}\p{N}_@%+=:,./[\]^-]|(^|:)=/u;
const caBytesMax = 1024 * 1024;
const probeMsMax = 2_000;

interface VersionAnswer {
  readonly etcdserver?: string;
  readonly error?: { readonly code?: string };
}

export const envCommand = defineCommand({
  name: "env",
  summary: "Turn KVRAFT_URL into the variables of etcdctl, for etcd's clients",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  isShellOnly: true,
  flags: [
    {
      name: "write-ca",
      value: "FILE",
      summary: "write the URL's CA to this file; needed if the URL has one",
    },
    {
      name: "shell",
      summary: "print lines for eval, which suit any path and password, and unset what the URL lacks",
    },
  ],
  details: [
    "Prints ETCDCTL_ENDPOINTS, ETCDCTL_USER, ETCDCTL_PASSWORD and ETCDCTL_CACERT, as far as the URL has them. Without",
    "--shell, a shell, systemd's EnvironmentFile and docker run --env-file all read these lines. They have the password.",
    "",
    "The same URL gives the same bytes. An existing FILE is replaced only if it has nothing but the URL's CAs and those of",
    "other cluster keys.",
    "",
    "For a kvrafts:// URL, env asks no server. For a kvraft:// URL, it writes no CA, and fails if a running server lacks",
    "etcd in its setting protocols.",
  ].join("\n"),
  examples: ['eval "$(kvraft env --write-ca ca.crt --shell)"', "kvraft env --write-ca ca.crt > shop.env"],
  async run(context, { flags, settings }): Promise<number> {
    if ((settings.configPath ?? settings.user ?? settings.tls) !== undefined)
      throw usageError("env takes its login and its CA only from KVRAFT_URL", envCommand);
    if (context.environment["KVRAFT_URL"] === undefined)
      throw usageError(
        'KVRAFT_URL is not set; use kvraft://127.0.0.1:5001 for a local server, or a URL from "kvraft user add NAME --url"',
        envCommand,
      );
    if (flags.has("shell") && settings.format === "json")
      throw usageError("--shell and -o json are two formats; leave out one", envCommand);
    const { url, servers } = await resolveTarget(context, settings);
    const { login, tls } = url!;
    const given = flags.get("write-ca")?.toString();
    if (tls?.ca !== undefined && given === undefined)
      throw usageError(
        "the URL has a CA, which etcd's clients read from a file; add --write-ca FILE",
        envCommand,
      );
    if (tls === undefined) await Promise.all(servers.map(checkEtcdApi));
    else if (tls.ca === undefined && given !== undefined)
      throw usageError("the URL has no CA; leave out --write-ca", envCommand);
    const caPath = tls && given && resolve(given);
    const variables = {
      ETCDCTL_ENDPOINTS: servers
        .map((server) => `${tls ? "https" : "http"}://${formatAddress(server)}`)
        .join(","),
      ...(login && { ETCDCTL_USER: login.user, ETCDCTL_PASSWORD: login.password }),
      ...(caPath && { ETCDCTL_CACERT: caPath }),
    };
    const text =
      settings.format === "json"
        ? jsonLine(variables)
        : flags.has("shell")
          ? shellTextOf(variables)
          : Object.entries(variables).map(plainLineOf).join("");
    if (login !== undefined) keepOutputPrivate(context, "the login");
    if (caPath) writeCa(caPath, tls.ca!);
    // One script then serves a laptop and production.
    else if (given !== undefined)
      stderrFor(settings.format, context.stderr).write("kvraft: The URL has no TLS, so no CA was written.\n");
    context.stdout.write(text);
    return exitStatus.done;
  },
});

/** Throws if an open server runs without etcd's API on its main port, where etcd's clients would only time out. */
async function checkEtcdApi(server: Address): Promise<void> {
  const address = formatAddress(server);
  const signal = AbortSignal.timeout(probeMsMax);
  const response = await fetch(`http://${address}/version`, {
    signal,
    proxy: false,
    redirect: "manual",
  }).catch(() => undefined);
  // A server that is down may start later.
  if (response === undefined) return;
  const answer = (await response.json().catch(() => undefined)) as VersionAnswer | undefined;
  if (answer?.etcdserver !== undefined || response.status === 421) return;
  const problem =
    answer?.error?.code === "Tls"
      ? "it uses TLS; begin the URL with kvrafts://"
      : `its main port does not serve etcd's API; ${protocolsAdvice}`;
  throw new KvraftError("CONFIG", `Cannot use ${address} for etcd's clients: ${problem}`);
}

/** Unsets what the URL lacks, or clients would send the login of an earlier URL to this cluster. */
function shellTextOf(variables: Readonly<Record<string, string>>): string {
  const absent = ["ETCDCTL_USER", "ETCDCTL_PASSWORD", "ETCDCTL_CACERT"].filter(
    (name) => !(name in variables),
  );
  return [...Object.entries(variables).map(exportLineOf), ...absent.map((name) => `unset ${name}\n`)].join(
    "",
  );
}

function exportLineOf([name, value]: [string, string]): string {
  if (!value.includes("\0")) return `export ${name}=${shellWord(value)}\n`;
  throw new KvraftError("USAGE", `Cannot print ${name}: no variable can hold its zero byte; use -o json`);
}

function plainLineOf([name, value]: [string, string]): string {
  if (!interpreted.test(value)) return `${name}=${value}\n`;
  const cause = name === "ETCDCTL_PASSWORD" ? "the password in KVRAFT_URL" : JSON.stringify(value);
  throw new KvraftError(
    "USAGE",
    `Cannot print ${name}: ${cause} has a blank, a quote or another character that shells, systemd and Docker read ` +
      `differently; use --shell for eval, or -o json${name === "ETCDCTL_CACERT" ? ", or give --write-ca another path" : ""}`,
  );
}

/** Leaves a file with the same content untouched, and never shows a running application half a file. */
function writeCa(path: string, ca: string): void {
  let part: string | undefined;
  try {
    const found = statSync(path, { throwIfNoEntry: false });
    const old = found?.isFile() && found.size <= caBytesMax ? readFileSync(path, "utf8") : undefined;
    if (old === ca) return;
    if (found !== undefined && (old === undefined || !isReplaceable(old, ca)))
      throw new Error("it exists, and has content other than the CAs of cluster keys; choose another name");
    const target = targetOf(path);
    part = `${target}.part${process.pid}`;
    writeFileSync(part, ca, { flush: true });
    if (found !== undefined) chmodSync(part, found.mode);
    renameSync(part, target);
  } catch (error) {
    if (part !== undefined) rmSync(part, { force: true });
    throw new KvraftError("IO_ERROR", `Cannot write the CA to ${JSON.stringify(path)}: ${messageOf(error)}`);
  }
}

/** Follows symbolic links, also to a file that does not exist yet. */
function targetOf(path: string): string {
  if (!lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink()) return path;
  return targetOf(resolve(realpathSync(dirname(path)), readlinkSync(path)));
}

/** Nothing is lost if each certificate stays, or can be exported again with its cluster key. */
function isReplaceable(old: string, ca: string): boolean {
  const { isDerivedCa } =
    require("../../env/crypto/derived-ca.ts") as typeof import("../../env/crypto/derived-ca.ts");
  const blocks = pemBlocks(old, "CERTIFICATE");
  const rest = blocks.reduce((left, block) => left.replace(block, ""), old);
  return rest.trim() === "" && blocks.every((block) => ca.includes(block) || isDerivedCa(block));
}
