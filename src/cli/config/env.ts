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
import { formatAddress } from "../../address/address.ts";
import { pemBlocks } from "../../env/crypto/parsed-certificate.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { defineCommand, usageError } from "../args.ts";
import { exitStatus } from "../exit-status.ts";
import { jsonLine } from "../output/output.ts";
import { keepOutputPrivate } from "../output/secret-output.ts";
import { resolveTarget } from "../resolve-target.ts";

/** Docker keeps quotes and backslashes, so a value must have no character that a shell or systemd would interpret. */
const interpreted = /[^\p{L}\p{M}\p{N}_@%+=:,./[\]^-]/u;
const caBytesMax = 1024 * 1024;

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
  ],
  details: [
    "Prints ETCDCTL_ENDPOINTS, ETCDCTL_USER, ETCDCTL_PASSWORD and ETCDCTL_CACERT, as far as the URL has them, and asks no",
    "server. A shell, systemd's EnvironmentFile and docker run --env-file all read these lines. They have the password.",
    "",
    "The URL must be that of a secure cluster, whose main port serves etcd's API. The same URL gives the same bytes.",
    "An existing FILE is replaced only if it has nothing but the URL's CAs and those of other cluster keys.",
  ].join("\n"),
  examples: ["kvraft env --write-ca ca.crt > shop.env", "set -a; . ./shop.env; etcdctl get shop/tea"],
  async run(context, { flags, settings }): Promise<number> {
    if ((settings.configPath ?? settings.user ?? settings.tls) !== undefined)
      throw usageError("env takes its login and its CA only from KVRAFT_URL", envCommand);
    if (context.environment["KVRAFT_URL"] === undefined)
      throw usageError('KVRAFT_URL is not set; "kvraft user add NAME --url" prints a URL', envCommand);
    const { url, servers } = await resolveTarget(context, settings);
    const { login, tls } = url!;
    if (tls === undefined)
      throw usageError(
        "the URL is that of an open cluster, which serves etcd's API only with the setting etcd.listen; " +
          "put the addresses of that setting into ETCDCTL_ENDPOINTS yourself",
        envCommand,
      );
    const given = flags.get("write-ca")?.toString();
    if (tls.ca !== undefined && given === undefined)
      throw usageError(
        "the URL has a CA, which etcd's clients read from a file; add --write-ca FILE",
        envCommand,
      );
    if (tls.ca === undefined && given !== undefined)
      throw usageError("the URL has no CA; leave out --write-ca", envCommand);
    const caPath = given && resolve(given);
    const variables = {
      ETCDCTL_ENDPOINTS: servers.map((server) => `https://${formatAddress(server)}`).join(","),
      ...(login && { ETCDCTL_USER: login.user, ETCDCTL_PASSWORD: login.password }),
      ...(caPath && { ETCDCTL_CACERT: caPath }),
    };
    const text =
      settings.format === "json" ? jsonLine(variables) : Object.entries(variables).map(lineOf).join("");
    if (login !== undefined) keepOutputPrivate(context, "the login");
    if (caPath) writeCa(caPath, tls.ca!);
    context.stdout.write(text);
    return exitStatus.done;
  },
});

function lineOf([name, value]: [string, string]): string {
  if (!interpreted.test(value)) return `${name}=${value}\n`;
  throw new KvraftError(
    "USAGE",
    `Cannot print ${name}: it has a blank, a quote or another character that a shell, systemd and Docker read ` +
      "differently; use -o json, or choose a value without such characters",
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
