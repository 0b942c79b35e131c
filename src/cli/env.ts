import { readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { formatAddress } from "../address/address.ts";
import { pemBlocks } from "../env/crypto/parsed-certificate.ts";
import { KvraftError, messageOf } from "../lib/error.ts";
import { defineCommand, usageError } from "./args.ts";
import { resolveEndpoints } from "./endpoints.ts";
import { exitStatus } from "./exit-status.ts";
import { jsonLine } from "./output/output.ts";
import { keepOutputPrivate } from "./output/secret-output.ts";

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
    "The same URL gives the same bytes. An existing FILE is replaced only if it has nothing but other certificates.",
  ].join("\n"),
  examples: ["kvraft env --write-ca ca.crt > shop.env", "set -a; . ./shop.env; etcdctl get shop/tea"],
  async run(context, { flags, settings }): Promise<number> {
    if ((settings.configPath ?? settings.user ?? settings.tls) !== undefined)
      throw usageError("env takes its login and its CA only from KVRAFT_URL", envCommand);
    if (context.environment["KVRAFT_URL"] === undefined)
      throw usageError('KVRAFT_URL is not set; "kvraft user add NAME --url" prints a URL', envCommand);
    const { url, servers } = await resolveEndpoints(context, settings);
    const { login, tls } = url!;
    const given = flags.get("write-ca")?.toString();
    if (tls?.ca !== undefined && given === undefined)
      throw usageError(
        "the URL has a CA, which etcd's clients read from a file; add --write-ca FILE",
        envCommand,
      );
    if (tls?.ca === undefined && given !== undefined)
      throw usageError("the URL has no CA; leave out --write-ca", envCommand);
    const caPath = given && resolve(given);
    const variables = {
      ETCDCTL_ENDPOINTS: servers
        .map((server) => `http${tls ? "s" : ""}://${formatAddress(server)}`)
        .join(","),
      ...(login && { ETCDCTL_USER: login.user, ETCDCTL_PASSWORD: login.password }),
      ...(caPath && { ETCDCTL_CACERT: caPath }),
    };
    const text =
      settings.format === "json" ? jsonLine(variables) : Object.entries(variables).map(lineOf).join("");
    if (login !== undefined) keepOutputPrivate(context, "the login");
    if (caPath) writeCa(caPath, tls!.ca!);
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
  const part = `${path}.part${process.pid}`;
  try {
    const found = statSync(path, { throwIfNoEntry: false });
    const old = found?.isFile() && found.size <= caBytesMax ? readFileSync(path, "utf8") : undefined;
    if (old === ca) return;
    if (found !== undefined && !hasOnlyCertificates(old))
      throw new Error("it exists, and is no file of certificates; choose another name");
    writeFileSync(part, ca, { flush: true });
    renameSync(part, path);
  } catch (error) {
    rmSync(part, { force: true });
    throw new KvraftError("IO_ERROR", `Cannot write the CA to ${JSON.stringify(path)}: ${messageOf(error)}`);
  }
}

function hasOnlyCertificates(text: string | undefined): boolean {
  const rest = text && pemBlocks(text, "CERTIFICATE").reduce((left, block) => left.replace(block, ""), text);
  return rest?.trim() === "";
}
