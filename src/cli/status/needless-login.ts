import { askForHint } from "../ask-for-hint.ts";
import type { Client, Context, Settings } from "../context.ts";
import { givenUser } from "../login-options.ts";
import { tellWarning } from "../output/messages.ts";
import type { Target } from "../target.ts";

/** A cluster without authentication accepts logins, so a login that works does not show that the cluster is protected. */
export async function warnOfNeedlessLogin(
  context: Context,
  settings: Settings,
  client: Client,
  { tls, url }: Target,
): Promise<void> {
  if ((givenUser(context, settings) ?? tls?.cert ?? url?.login) === undefined) return;
  const auth = await askForHint(settings, (options) => client.auth.status(options));
  // A certificate that names no user is no login: mutual TLS needs it without authentication, too.
  if (auth?.isEnabled !== false || (auth.user ?? givenUser(context, settings)) === undefined) return;
  tellWarning(
    context,
    "this command was given a login, but authentication is disabled, so every client may do everything; " +
      'check "kvraft user list", and run "kvraft auth enable"',
  );
}
