import { formatAddress } from "../address/address.ts";
import { defaultTimeoutMs } from "../config/config.ts";
import type { Client, Context, Settings } from "./context.ts";
import {
  checkTlsForPassword,
  defaultSource,
  type Endpoints,
  resolveEndpoints,
  startAdvice,
} from "./endpoints.ts";
import { exitStatus, failedOutcomeOf, reportedCodeOf } from "./exit-status.ts";
import { loginOptions } from "./login-options.ts";

type Run = (client: Client, timeoutMs: number) => Promise<number>;

interface Options {
  readonly endsSoon?: boolean;
  /** For a caller that has resolved them already: a configuration in a pipe can be read only once. */
  readonly endpoints?: Endpoints | undefined;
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
  { endsSoon = false, endpoints }: Options = {},
): Promise<number> {
  if (context.prompt !== undefined)
    return run(context.prompt.client, context.prompt.timeoutMs ?? defaultTimeoutMs);
  const { servers, timeoutMs, clusterId, source, tls, url, keyHolder } =
    endpoints ?? (await resolveEndpoints(context, settings));
  const login = { ...url?.login, ...(await loginOptions(context, settings)) };
  if (login.password !== undefined && url === undefined) await checkTlsForPassword(context, settings);
  const isGuess = source === defaultSource;
  const lacksServer = (): boolean => isGuess && context.hasReachedServer?.() === false;
  const client = await context.openClient(servers, timeoutMs, clusterId, {
    ...login,
    endsSoon,
    ...(keyHolder ? { credentials: keyHolder.credentials, usesCertificate: true } : tls && { tls }),
    ...(isGuess && { guessesServers: true }),
  });
  try {
    const status = await run(client, timeoutMs);
    if (status === exitStatus.notDone && lacksServer()) context.stderr.write(`${startAdvice}\n`);
    return status;
  } catch (error) {
    if (failedOutcomeOf(error) === "not-done") {
      context.stderr.write(`kvraft: tried ${servers.map(formatAddress).join(",")} (from ${source})\n`);
      if (lacksServer() && settings.format === "plain") (error as Error).message += `\n${startAdvice}`;
    }
    if (reportedCodeOf(error) === "ErrUnauthenticated" && login.user === undefined)
      (error as Error).message += " (--user NAME or KVRAFT_USER names the user)";
    throw error;
  } finally {
    await client.close();
  }
}
