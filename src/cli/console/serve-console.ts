import { createHash, timingSafeEqual } from "node:crypto";
import { nanoid } from "nanoid";
import { ClientCore } from "../../client/client-core.ts";
import { type KVClient, makeKVClient } from "../../client/kv-client.ts";
import { readUsers } from "../../client/users/user-calls.ts";
import { BunClock } from "../../env/bun-clock.ts";
import { BunNet } from "../../env/net/bun-net.ts";
import { buildOfProgram } from "../../env/program-version.ts";
import { inTemporaryDirectory } from "../../env/storage/temporary-directory.ts";
import { defaultKeySeparators } from "../../lib/key-separators.ts";
import { checkHost } from "../../protocols/http/browser-guard.ts";
import { ClientHost, consoleConnectionsMax, consoleLimits } from "../../protocols/http/client-host.ts";
import { HttpApi } from "../../protocols/http/http-api.ts";
import type { HttpHost } from "../../protocols/http/http-host.ts";
import { HttpListener } from "../../protocols/http1/http-listener.ts";
import { IterationBudget } from "../../protocols/http1/iteration-budget.ts";
import type { Context, Settings } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { endsAndOptionsOf } from "../open-client.ts";
import { jsonLine } from "../output/output.ts";
import { keepOutputPrivate } from "../output/secret-output.ts";
import type { Target } from "../target.ts";
import { urlOfMembers } from "../user/user-url.ts";
import { clientOptionsOf, withClient } from "../with-client.ts";
import { openBrowser } from "./open-browser.ts";

const digestOf = (text: string): Buffer => createHash("sha256").update(text).digest();

/** Serves the console until the command is interrupted. */
export function serveConsole(
  context: Context,
  settings: Settings,
  port: number,
  opensBrowser: boolean,
): Promise<number> {
  keepOutputPrivate(context, "the link");
  const serve = async (client: KVClient, target: Target, path: string): Promise<number> => {
    const token = nanoid(32);
    await using stack = new AsyncDisposableStack();
    const host = await hostOf(context, stack, client, target, token, path);
    const listener = listen(stack, host, port);
    const link = `http://127.0.0.1:${listener.port}/#token=${token}`;
    const interrupted = Promise.withResolvers<unknown>();
    stack.defer(context.onInterrupt(interrupted.resolve));
    context.stdout.write(settings.format === "json" ? jsonLine({ url: link }) : `${link}\n`);
    if (context.stderr.isTerminal)
      context.stderr.write("The console runs until Ctrl-C. Keep this link secret.\n");
    if (opensBrowser) openBrowser(link, path);
    await interrupted.promise;
    return exitStatus.done;
  };
  return withClient(context, settings, (client, target) =>
    inTemporaryDirectory((path) => serve(client as KVClient, target, path), "kvraft-console-"),
  );
}

/** Rejects if no server answers, or if the login is refused. It needs no quorum. */
async function hostOf(
  context: Context,
  stack: AsyncDisposableStack,
  client: KVClient,
  target: Target,
  token: string,
  dataDir: string,
): Promise<HttpHost> {
  const { servers, timeoutMs, clusterId: givenId } = target;
  const options = await clientOptionsOf(target);
  let ageMs: number | undefined;
  const readsStale = (age: number | "unknown"): void => {
    ageMs = age === "unknown" ? undefined : age;
  };
  const staleOf = (clusterId: string | undefined) =>
    endsAndOptionsOf({ exitsSoon: false, hasConnected: false }, servers, timeoutMs, clusterId, {
      ...options,
      readsStale,
    });
  const status = (await client.status()).find(({ clusterId }) => clusterId !== undefined);
  const clusterId = givenId ?? status?.clusterId;
  const core = new ClientCore(...staleOf(clusterId));
  stack.defer(() => core.close());
  await readUsers(core, "open the console", {});
  const staleClient = stack.use(makeKVClient(...staleOf(clusterId)));
  return new ClientHost({
    ...{ client, staleClient, core, clusterId, dataDir, ageMs: () => ageMs },
    env: { clock: new BunClock() },
    build: buildOfProgram(),
    log: (_, line) => context.stderr.write(`kvraft: ${line}\n`),
    keySeparators: status?.keySeparators ?? defaultKeySeparators,
    clusterUrl: () => urlOfMembers(target, client),
    isToken: (shown) => timingSafeEqual(digestOf(shown), digestOf(token)),
  });
}

function listen(stack: AsyncDisposableStack, host: HttpHost, port: number): HttpListener {
  const turns = new IterationBudget(host.env.clock);
  const api = new HttpApi(host, turns);
  const listener = new HttpListener({
    env: { clock: host.env.clock, net: new BunNet() },
    urls: [{ host: "127.0.0.1", port }],
    tls: undefined,
    turns,
    share: { max: () => consoleConnectionsMax },
    bytesMax: consoleLimits.clientBytes,
    log: host.log,
    answered: () => {},
    answer(head, exchange) {
      checkHost(head, [], "open the link that kvraft console has printed");
      return api.answer(head, exchange);
    },
  });
  stack.defer(() => listener.close());
  return listener;
}
