import { type Bytes, equalBytes, fromUtf8, keyAsMapKey, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { defaultKeySeparators } from "../../lib/key-separators.ts";
import type { Call, Client, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { tellProblem } from "../output/messages.ts";
import { encodeText, jsonField, jsonLine } from "../output/output.ts";
import { quoteWord } from "../output/quoting.ts";
import { withUndoHint } from "../output/undo-hint.ts";
import { withClient } from "../with-client.ts";
import { applySync, planSync, type SyncPlan, type SyncStep } from "./sync-plan.ts";
import { cannotSync, type SyncOptions, type SyncSource } from "./sync-source.ts";

/** Runs `import --sync` with the keys of a source that was read whole, and returns the exit status. */
export function syncPrefix(
  context: Context,
  call: Call<"dry-run">,
  options: SyncOptions,
  source: SyncSource,
): Promise<number> {
  const { prefix } = options;
  if (source.wanted.length === 0)
    throw cannotSync("the source has no keys; kvraft delete --prefix empties a prefix");
  return withClient(context, call.settings, async (client) => {
    await checkPrefix(client, prefix);
    const plan = await planSync(client, prefix, source.wanted, source.isExcluded);
    if (options.hasPrefix === undefined) checkPrefixIsNotDoubled(prefix, source, plan);
    checkIsNoErrorPage(prefix, source, plan);
    checkHasNoEnvNames(prefix, source, plan);
    return withUndoHint(context, call.settings, prefix, async (onRevision) => {
      const revision = call.flags.has("dry-run") ? plan.revision : await applySync(client, plan);
      if (revision === undefined) {
        const problem = `somebody has changed ${quoteWord(prefix)} meanwhile; check with --dry-run, and sync again`;
        tellProblem(context, "ConditionFalse", `kvraft: Cannot sync, and nothing was changed: ${problem}`);
        return exitStatus.negative;
      }
      context.stdout.write(reportOf(call, plan, revision));
      if (revision !== plan.revision) onRevision(revision);
      return exitStatus.done;
    });
  });
}

/** `app` would also delete `apple/`. A lone separator comes from `"$APP/"` with an unset variable. */
async function checkPrefix(client: Client, prefix: Bytes): Promise<void> {
  const endsWithOneOf = (separators = ""): boolean =>
    prefix.length > 1 && toUtf8(separators).includes(prefix.at(-1)!);
  if (endsWithOneOf(defaultKeySeparators)) return;
  if ((await client.status()).some(({ keySeparators }) => endsWithOneOf(keySeparators))) return;
  throw new KvraftError(
    "USAGE",
    `Cannot sync ${quoteWord(prefix)}: that could delete the keys of others; ` +
      "wanted a name that ends with a separator, such as --prefix app/",
  );
}

/** Throws if the source's keys already include the prefix, as those of an export do. The sync would add it a second time. */
function checkPrefixIsNotDoubled(prefix: Bytes, { wanted }: SyncSource, plan: SyncPlan): void {
  const names = wanted.map(({ key }) => key.subarray(prefix.length));
  const deleted = new Set(
    plan.steps.filter(({ action }) => action === "delete").map(({ key }) => keyAsMapKey(key)),
  );
  const isDoubled =
    names.every((name) => equalBytes(name.subarray(0, prefix.length), prefix)) && !keepsAnyKey(plan);
  if (!isDoubled && !names.some((name) => deleted.has(keyAsMapKey(name)))) return;
  throw cannotSync(
    `keys of the source begin with ${quoteWord(prefix)}, and would get it twice; ` +
      "give --strip-prefix to store them under their own names, or --no-strip-prefix if twice is meant",
  );
}

/** The keys that a failed download gives: `404: Not Found`, a page of HTML, or an error in JSON. */
const errorPageKey = /^([45]\d\d$|<(!doctype|html|\?xml)|(message|errors?|detail)$)/i;

function checkIsNoErrorPage(prefix: Bytes, { wanted, guessedFormat }: SyncSource, plan: SyncPlan): void {
  if (
    guessedFormat === undefined ||
    keepsAnyKey(plan) ||
    !plan.steps.some(({ action }) => action === "delete")
  )
    return;
  if (!wanted.some(({ key }) => errorPageKey.test(fromUtf8(key.subarray(prefix.length))))) return;
  throw cannotSync(
    `the source looks like the error page of a server, and has none of the keys of ${quoteWord(prefix)}; ` +
      `check the file, or give --format ${guessedFormat}`,
  );
}

/** `export --env-names` gives `db/max-conn` as `DB_MAX_CONN`. A sync of that file would rename every key. */
function checkHasNoEnvNames(prefix: Bytes, { wanted, guessedFormat }: SyncSource, plan: SyncPlan): void {
  if (guessedFormat === undefined || keepsAnyKey(plan)) return;
  const plain = (key: Bytes): string => fromUtf8(key.subarray(prefix.length)).replaceAll(/[^a-z0-9]/gi, "");
  const deleted = new Set(
    plan.steps.flatMap(({ action, key }) => (action === "delete" ? plain(key).toUpperCase() : [])),
  );
  if (!wanted.every(({ key }) => deleted.has(plain(key)))) return;
  throw cannotSync(
    `the source looks like an export with --env-names, and would rename every key of ${quoteWord(prefix)}; ` +
      `export without that flag, or give --format ${guessedFormat}`,
  );
}

function keepsAnyKey({ steps, unchanged }: SyncPlan): boolean {
  return unchanged > 0 || steps.some(({ action }) => action === "change");
}

function reportOf(
  { flags, settings }: Call<"dry-run">,
  { steps, unchanged }: SyncPlan,
  revision: number,
): string {
  const { format, encoding } = settings;
  const dryRun = flags.has("dry-run");
  const count = (wanted: SyncStep["action"]): number =>
    steps.filter(({ action }) => action === wanted).length;
  const [added, changed, deleted, skipped] = [count("add"), count("change"), count("delete"), count("skip")];
  if (format === "json") {
    const keys = steps.map(({ action, key }) => ({ action, ...jsonField("key", key, encoding) }));
    return jsonLine({ dryRun, revision, added, changed, deleted, skipped, unchanged, keys });
  }
  const lines = steps.map(({ action, key }) => {
    const name = encoding === "bytes" ? quoteWord(key) : encodeText(key, encoding);
    return `${action.padEnd(6)} ${name}${action === "skip" ? " (it has a lease)" : ""}\n`;
  });
  const sum = `${added} added, ${changed} changed, ${deleted} deleted, ${unchanged} unchanged`;
  return `${lines.join("")}${dryRun ? "dry run" : "synced"} at revision ${revision}: ${sum}\n`;
}
