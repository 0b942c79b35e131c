import { formatAddress } from "../address/address.ts";
import type { Client, Context, OpenClientOptions, Settings } from "./context.ts";
import { exitStatus, failedOutcomeOf, reportedCodeOf } from "./exit-status.ts";
import { resolveTarget } from "./resolve-target.ts";
import { defaultSource, type Target } from "./target.ts";

type Run = (client: Client, target: Target) => Promise<number>;

const startAdvice = [
  "To start a server:       kvraft server kvraft.yml",
  "To write that file:      kvraft init",
  "For a server elsewhere:  add -e HOST:PORT, or set KVRAFT_ENDPOINTS",
].join("\n");

interface Options {
  readonly endsSoon?: boolean;
  /** For a caller that has resolved the target already. */
  readonly target?: Target | undefined;
}

export async function clientOptionsOf({ login, keyHolder, tls, source }: Target): Promise<OpenClientOptions> {
  return {
    ...(await login()),
    ...(keyHolder ? { credentials: keyHolder.credentials, usesCertificate: true } : tls && { tls }),
    ...(source === defaultSource && { guessesServers: true }),
  };
}

/** Like `withClient`, for a short command such as `put`. It may shorten the search for a second cluster. */
export function withBriefClient(context: Context, settings: Settings, run: Run): Promise<number> {
  return withClient(context, settings, run, { endsSoon: true });
}

/**
 * Opens a client for the configured servers, calls `run`, and closes the client. If `run` fails because no server accepted
 * a request, prints the addresses that were tried. At the interactive prompt, `run` gets the prompt's shared client, which
 * stays open.
 */
export async function withClient(
  context: Context,
  settings: Settings,
  run: Run,
  { endsSoon = false, target: resolved }: Options = {},
): Promise<number> {
  if (context.prompt !== undefined) return run(context.prompt.client, context.prompt.target);
  const target = resolved ?? (await resolveTarget(context, settings));
  const { servers, timeoutMs, clusterId, source } = target;
  const options = await clientOptionsOf(target);
  const lacksServer = (): boolean => source === defaultSource && context.hasReachedServer?.() === false;
  const client = await context.openClient(servers, timeoutMs, clusterId, { ...options, endsSoon });
  try {
    const status = await run(client, target);
    if (status === exitStatus.notDone && lacksServer()) context.stderr.write(`${startAdvice}\n`);
    return status;
  } catch (error) {
    if (failedOutcomeOf(error) === "not-done") {
      context.stderr.write(`kvraft: tried ${servers.map(formatAddress).join(",")} (from ${source})\n`);
      if (lacksServer() && settings.format === "plain") (error as Error).message += `\n${startAdvice}`;
    }
    if (reportedCodeOf(error) === "ErrUnauthenticated" && options.user === undefined)
      (error as Error).message += " (--user NAME or KVRAFT_USER names the user)";
    throw error;
  } finally {
    await client.close();
  }
}
