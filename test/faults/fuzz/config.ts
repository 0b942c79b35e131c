/**
 * The YAML files of servers and clients, changed or random. Each file must give a configuration, or one KvraftError
 * whose lines all name the file and the line. There must be no other error. Parsing must be fast, also with many
 * aliases, anchors and levels.
 */
import { readFileSync } from "node:fs";
import { formatAddress, parseAddress } from "../../../src/address/address.ts";
import { configText } from "../../../src/cli/config-text.ts";
import { parseClientConfig } from "../../../src/config/client-config.ts";
import { peerAddressOf } from "../../../src/config/config.ts";
import { GivenSettings } from "../../../src/config/given-settings.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { type Bytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { bytesTarget, ensure, ensureEqual } from "./fuzzer.ts";
import { mutate, randomBytes } from "./mutate.ts";

const directory = Bun.pathToFileURL("config/");
const everyOption = readFileSync(new URL("every-option.yml", directory), "utf8");
const wholeFiles: readonly Bytes[] = [
  readFileSync(new URL("server1.yml", directory), "utf8"),
  readFileSync(new URL("client.yml", directory), "utf8"),
  everyOption,
  // The file shows optional settings in comments. Here they are set.
  everyOption
    .replace(/^# (http|etcd|tls|peerTls|backup|standby):\n(#.*\n)*/gm, "")
    .replace(/^# (?=\w+:( |$))/gm, "")
    .replace(/^# {3}(?=\w+:)/gm, "  "),
].map(toUtf8);

const words = [
  "me: 0",
  "me: 1",
  "servers:",
  "  - ip: 127.0.0.1",
  "    port: 5001",
  "  - { ip: ::1, port: 70000 }",
  "  - *a",
  "  - &a { ip: localhost, port: 1 }",
  "<<: *a",
  "timings: { tick: 10ms, heartbeat: 50ms }",
  "limits:",
  "  keyBytes: 64KiB",
  "timeout: 5s",
  "logLevel: info",
  "dataDir: data",
  "? [a, b]",
  ": c",
  "%YAML 1.1",
  "---",
  "!!binary aGk=",
  "!!set { a, b }",
  "x: !!timestamp 2001-01-01",
  "x: |",
  '"a\\nb": 1',
  "'a",
  "__proto__: 1",
  "constructor: { me: 1 }",
  "&a [*a]",
  "0x10: 1e999",
  "\t- a",
];

/** Draws lines of words. Some of them are names of settings. */
function drawLines(prng: Prng): Bytes {
  const lines = Array.from({ length: prng.int(1, 12) }, () => prng.pick(words));
  return toUtf8(lines.join(prng.pick(["\n", "\n", "\r\n"])));
}

/** Draws a small file that could become very large: aliases of aliases, merges of merges, or nested brackets. */
function drawBomb(prng: Prng): Bytes {
  const depth = prng.pick([3, 12, 30, 200]);
  const width = prng.pick([2, 3, 9]);
  const repeated = (text: string, count: number): string =>
    Array.from({ length: count }, () => text).join(", ");
  const lines: string[] = ["me: 0"];
  switch (prng.int(1, 5)) {
    case 1:
      lines.push("a0: &a0 [x, x]");
      for (let at = 1; at < depth; at++) lines.push(`a${at}: &a${at} [${repeated(`*a${at - 1}`, width)}]`);
      lines.push(`servers: *a${depth - 1}`);
      break;
    case 2:
      lines.push("a0: &a0 { tick: 10ms }");
      for (let at = 1; at < depth; at++)
        lines.push(`a${at}: &a${at} { ${repeated(`<<: *a${at - 1}`, width)} }`);
      lines.push(`timings: *a${depth - 1}`, `<<: *a${depth - 1}`);
      break;
    case 3:
      lines.push(`servers: ${prng.pick(["[", "{ a: ", "- "]).repeat(depth * prng.pick([1, 5, 10]))}`);
      break;
    case 4:
      lines.push("a: &a { ip: 127.0.0.1, port: 5001 }", "servers:");
      for (let count = depth * width; count > 0; count--) lines.push("  - *a");
      break;
    default:
      lines.push("timings:");
      for (let count = depth * width; count > 0; count--)
        lines.push(`  tick${count}: ${"9".repeat(depth)}ms`);
  }
  return toUtf8(lines.join("\n"));
}

function drawFile(prng: Prng): Bytes {
  const dice = prng.int(1, 10);
  if (dice === 1) return randomBytes(prng, 200);
  if (dice === 2) return drawBomb(prng);
  const whole = dice <= 4 ? drawLines(prng) : prng.pick(wholeFiles);
  return prng.chance(1, 4) ? whole : mutate(prng, whole, prng.pick(wholeFiles));
}

const path = "conf/server.yml";

/** Returns the configuration that `parse` returns, or undefined when it throws the correct error. */
function parsed<Config>(parse: () => Config, lineCount: number): Config | undefined {
  try {
    return parse();
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    ensure(error.code === "CONFIG", `a configuration is refused as ${error.code}`);
    for (const line of error.message.split("\n")) {
      if (line.startsWith("Cannot read the configuration")) continue;
      const number = Number(/^conf\/server\.yml:(\d+): ./.exec(line)?.[1]);
      ensure(
        (number >= 1 && number <= lineCount) || /^KVRAFT_[A-Z_\d]+: ./.test(line),
        `a problem names the file and its line, or the variable: ${JSON.stringify(line.slice(0, 300))}`,
      );
      ensure(!/[\p{Cc}]/u.test(line), `a problem holds no control characters: ${JSON.stringify(line)}`);
    }
    return undefined;
  }
}

function checkFile(content: Bytes): void {
  const lineCount = content.filter((byte) => byte === 0x0a || byte === 0x0d).length + 1;
  const server = parsed(() => parseServerConfig(configText(content, path), path), lineCount)?.config;
  checkVariables(content);
  const client = parsed(() => parseClientConfig(configText(content, path), path), lineCount);
  const served = (server?.servers ?? []).flatMap((each) => [
    { host: each.host, port: each.port },
    peerAddressOf(each),
  ]);
  for (const address of [...served, ...(client?.servers ?? [])])
    ensureEqual(
      parseAddress(formatAddress(address)),
      address,
      "an address of a configuration can be written",
    );
  if (server === undefined) return;
  const { timings, limits, me, servers } = server;
  ensure(me >= 0 && me < servers.length, "me is a place in the list");
  const { tickMs, heartbeatMs, electionMinMs, electionMaxMs } = timings;
  ensure(
    tickMs <= heartbeatMs && heartbeatMs < electionMinMs && electionMinMs < electionMaxMs,
    "the timings are in order",
  );
  const { quotaBytes, ...otherLimits } = limits;
  ensure(Number.isSafeInteger(quotaBytes), "the quota is a whole number, and 0 means none");
  for (const number of [...Object.values(timings), ...Object.values(otherLimits)])
    ensure(Number.isSafeInteger(number) && number > 0, "timings and limits are whole numbers");
}

/** Variables without a file: they hold what follows the list of servers, or all of the text. */
function checkVariables(content: Bytes): void {
  const whole = fromUtf8(content);
  // Depth is tried with the file: the parser takes a time that grows with its square.
  if (whole.length > 4000) return;
  const text = whole.slice(whole.indexOf("servers:") + 1).replace(/^ervers:/, "");
  for (const name of ["KVRAFT_SERVERS", "KVRAFT_LISTEN", "KVRAFT_LIMITS_KEYBYTES"]) {
    const given = new GivenSettings({ KVRAFT_ME: "0", KVRAFT_SERVERS: "[{ip: a, port: 1}]", [name]: text });
    const config = parsed(() => parseServerConfig(undefined, "the environment", given), 0)?.config;
    ensure(config === undefined || config.servers.length > 0, "a configuration lists servers");
  }
}

export const configTarget = bytesTarget("config", drawFile, checkFile);
