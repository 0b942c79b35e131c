import { formatAddress } from "../../address/address.ts";
import { GivenSettings, type UsedSetting } from "../../config/given-settings.ts";
import { formatDuration } from "../../config/units.ts";
import { toUtf8 } from "../../lib/bytes.ts";
import { looksLikeKey } from "../../lib/text.ts";
import { defineCommand } from "../args.ts";
import type { Context, Settings } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { givenUser } from "../login-options.ts";
import { alignColumns } from "../output/columns.ts";
import { jsonLine } from "../output/output.ts";
import { showBytes } from "../output/quoting.ts";
import { resolveTarget } from "../resolve-target.ts";
import { settingFlags, sourceOf } from "../server/server.ts";
import { checkSource, readServerSettings } from "../server/server-file.ts";

export const configShowCommand = defineCommand({
  name: "config show",
  foreignNames: ["config get", "config list", "settings"],
  summary: "Show each setting, and where its value comes from",
  usage: "[server.yml]",
  argumentsMin: 0,
  argumentsMax: 1,
  flags: settingFlags,
  details: [
    "Without a file, shows the settings with which commands reach the servers. With a file, or with KVRAFT_SERVERS, shows",
    "the settings that kvraft server would start with. It asks no running server, and shows no password or key.",
    "",
    "Flags override the environment, and the environment overrides files. A setting without a value is shown as -.",
  ].join("\n"),
  examples: ["kvraft config show", "kvraft config show -c client.yml", "kvraft config show kvraft.yml"],
  run: async (context, call): Promise<number> => {
    // Pass the format "plain" to `sourceOf`, which would otherwise take `-o json` as the server's log format. In this
    // command, `-o json` only formats the output.
    const source = sourceOf({ ...call, settings: { ...call.settings, format: "plain" } });
    const hasServers =
      call.settings.configPath === undefined && new GivenSettings({ ...context.environment }).hasServers;
    const isServer = source.path !== undefined || call.flags.size > 0 || hasServers;
    if (isServer) checkSource(context, call, source, configShowCommand);
    const all = await (isServer
      ? readServerSettings(context, source)
      : clientSettings(context, call.settings));
    const used = all.map((each) => (isSecret(each) ? { ...each, value: hidden } : each));
    const rows = used.map(({ setting, value, source: from }) => [
      setting,
      showBytes(toUtf8(value ?? "-")),
      from,
    ]);
    const isJson = call.settings.format === "json";
    context.stdout.write(
      isJson ? used.map(jsonLine).join("") : alignColumns([["SETTING", "VALUE", "SOURCE"], ...rows]),
    );
    return exitStatus.done;
  },
});

const hidden = "(hidden)";

/**
 * Whether a setting holds a secret by mistake: either a secret key where the path of a key file belongs, or a user name that
 * includes a password, such as `alice:secret`.
 */
function isSecret({ setting, value }: UsedSetting): boolean {
  if (setting === "user") return value?.includes(":") === true;
  return /^(?:tls\.|peerTls\.|clusterKey)/.test(setting) && looksLikeKey(value ?? "");
}

async function clientSettings(context: Context, settings: Settings): Promise<UsedSetting[]> {
  const file = new GivenSettings({}, new Map(), "", context.homeDir);
  const { servers, source, timeoutMs, clusterId, tls, url, keyHolder } = await resolveTarget(
    context,
    settings,
    file,
  );
  const { environment } = context;
  /**
   * Builds one setting's output row. `given` maps the name of each flag or environment variable for this setting to its
   * value, highest precedence first.
   */
  const row = (
    setting: string,
    value: string | boolean | undefined,
    given: Record<string, unknown> = {},
  ) => ({
    setting,
    value: value?.toString() ?? null,
    source:
      Object.keys(given).find((name) => given[name]) ??
      file.used.find((each) => each.setting === setting)?.source ??
      "the default",
  });
  const { KVRAFT_USER, KVRAFT_PASSWORD, KVRAFT_PASSWORD_FILE } = environment;
  const { KVRAFT_CACERT, KVRAFT_CERT, KVRAFT_KEY_FILE, KVRAFT_INSECURE_SKIP_VERIFY } = environment;
  const password = KVRAFT_PASSWORD || KVRAFT_PASSWORD_FILE || url?.login ? hidden : undefined;
  const ofKey = keyHolder && { [source]: true };
  const givenCa = tls?.ca === url?.tls?.ca && tls?.ca !== undefined ? "(in the URL)" : tls?.ca;
  const ca = keyHolder ? "(derived from the cluster key)" : tls && (givenCa ?? "(the public CAs)");
  return [
    { setting: "servers", value: servers.map(formatAddress).join(","), source },
    row("timeout", formatDuration(timeoutMs), { "--timeout": settings.timeoutMs }),
    row("clusterId", clusterId),
    row("user", givenUser(context, settings) ?? url?.login?.user ?? (keyHolder && "cluster-key"), {
      "--user": settings.user,
      KVRAFT_USER,
      KVRAFT_URL: url?.login,
      ...ofKey,
    }),
    row("password", password, { KVRAFT_PASSWORD, KVRAFT_PASSWORD_FILE, KVRAFT_URL: url?.login }),
    row("tls.ca", ca, { "--cacert": settings.tls?.ca, KVRAFT_CACERT, KVRAFT_URL: url?.tls?.ca, ...ofKey }),
    row("tls.cert", tls?.cert, { "--cert": settings.tls?.cert, KVRAFT_CERT }),
    row("tls.key", tls?.key, { "--key": settings.tls?.key, KVRAFT_KEY_FILE }),
    row("tls.insecureSkipVerify", tls?.insecureSkipVerify, {
      "--insecure-skip-verify": settings.tls?.insecureSkipVerify,
      KVRAFT_INSECURE_SKIP_VERIFY,
    }),
  ];
}
