/** A configuration file that explains every setting of settings.ts. */
import { formatSetting, type Setting } from "./setting.ts";
import { serverSettings } from "./settings.ts";

export const settingSyntax = [
  "Durations are written like 50ms, 5s or 1h30m, or as a number of milliseconds. Sizes are written like 8GB " +
    "(powers of 1000), 8GiB or 8Gi (powers of 1024), or as a number of bytes. A path may begin with ~/ " +
    "for the home directory, but variables such as $HOME are not expanded. " +
    'An address to listen on such as ":8001" means 0.0.0.0:8001.',
  "Each setting is also an environment variable: KVRAFT_ and its path in capitals, such as KVRAFT_DATADIR, " +
    "KVRAFT_LIMITS_KEYBYTES, KVRAFT_SERVERS_0_PORT or KVRAFT_SERVERS=db1:5001,db2:5001,db3:5001. A variable overrides the " +
    "file, and a flag overrides both. With KVRAFT_SERVERS and KVRAFT_ME, a server needs no file.",
  "A line without a value and an empty variable are refused if the setting chooses the cluster, a login, a path, a " +
    "protection or what is retained, as dataDir, tls and backup.keep do. So are backup: {}, standby: {} and a name " +
    "without a value in braces. To get the default, remove the line or the variable, or write null. Other empty " +
    "settings count as absent.",
  "SIGHUP makes a server without a terminal read its file again. The log names the changes that need a restart. A release " +
    "refuses a setting that it does not know, so remove newer ones before a rollback.",
];
const required: Readonly<Record<string, string>> = { me: "0", servers: '["127.0.0.1:5001"]' };

export function shownDefaultOf(row: Setting): string | undefined {
  const value = row.preset ?? row.default;
  return value === undefined ? undefined : formatSetting(row, value) || '""';
}

function comment(text: string, indent = ""): string {
  return text.replaceAll(/(.{1,115})( |$)/g, `## ${indent}$1\n`);
}

function yamlOf([key, row]: [string, Setting], indent = ""): string {
  const facts = [
    row.about,
    row.unset && `Default: ${row.unset}.`,
    row.isLive && "SIGHUP applies a change.",
    row.since && `Since ${row.since}.`,
  ];
  const line =
    !indent && key in required
      ? `${key}: ${required[key]}`
      : `# ${indent}${key}: ${shownDefaultOf(row) ?? (row.without && !row.keys ? "null" : "")}`;
  const inner = Object.entries(row.keys ?? {}).map((entry) => yamlOf(entry, "  "));
  return `${comment(facts.filter(Boolean).join(" "), indent)}${line.trimEnd()}\n${inner.join("")}`;
}

export function everyOption(): string {
  const head = [
    "Every setting of a server, with its default. kvraft config example prints this file.",
    ...settingSyntax,
  ];
  return [
    ...head.map((text) => comment(text)),
    ...Object.entries(serverSettings).map((entry) => yamlOf(entry)),
  ].join("\n");
}
