/** Writes the reference of the settings from the table in src/config/settings.ts. */
import { settingSyntax, shownDefaultOf } from "../../../src/config/every-option.ts";
import { serverSettings } from "../../../src/config/settings.ts";

export function settingsReference(rows = serverSettings, section = {}, prefix = ""): string[] {
  const parts = Object.entries(rows).flatMap(([key, row]) => {
    const about = row.about.replaceAll(/docs\/([\w/-]+\.md[\w#-]*)/g, "[$1](../$1)");
    const head = [`${prefix === "" ? "##" : "###"} ${prefix}${key}`, about];
    if (row.keys) return [...head, ...settingsReference(row.keys, row, `${key}.`)];
    const { isLive, since } = { ...section, ...row };
    const facts = [
      `Default: ${row.unset ?? `\`${shownDefaultOf(row)}\``}`,
      `Reload: ${isLive ? "SIGHUP" : "restart"}`,
    ];
    return [...head, [...facts, ...(since ? [`Since ${since}`] : [])].join(" · ")];
  });
  return prefix === "" ? [...settingSyntax, ...parts] : parts;
}
