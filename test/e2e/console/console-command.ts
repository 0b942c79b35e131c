import { binary } from "../../support/processes/binary.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import { temporaryDirectory, track } from "../../support/processes/processes.ts";
import { followedLinks } from "./browser.ts";

/** The command has no form for a login, and outlasts each server, so the tests of those are left out with it. */
export const isViaCommand = process.env["VIA_COMMAND"] === "1";

/** Runs `kvraft console`, and resolves when it has printed its link. */
export async function startConsole(flags: readonly string[], variables = {}, program = binary) {
  const cwd = temporaryDirectory();
  const env = { HOME: cwd, TMPDIR: cwd, ...variables };
  const child = track(Bun.spawn([program, "console", ...flags], { cwd, env }));
  const { value } = await child.stdout.pipeThrough(new TextDecoderStream()).values().next();
  const { href, origin, hash } = new URL(value);
  return { child, cwd, link: href, origin, token: hash.slice("#token=".length) };
}

/** Returns the first server's URL, or with VIA_COMMAND=1 that of a `kvraft console` for the cluster. */
export async function consoleUrlOf(cluster: Cluster, urls: readonly string[]): Promise<string> {
  if (!isViaCommand) return urls[0];
  const { origin, token } = await startConsole([
    "-e",
    cluster.ports.map((_, at) => cluster.address(at)).join(),
  ]);
  followedLinks[origin] = token;
  return origin + urls[0].slice(new URL(urls[0]).origin.length);
}

/** The headers with which a page calls the API at this URL. */
export function headersFor(url: string): Record<string, string> {
  return isViaCommand ? { Authorization: `Bearer ${followedLinks[new URL(url).origin]}` } : {};
}
