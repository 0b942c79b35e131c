import { type Bytes, equalBytes, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { defaultKeySeparators } from "../../lib/key-separators.ts";
import type { Call, Client, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { tellProblem, tellWarning } from "../output/messages.ts";
import { encodeText, jsonField, jsonLine } from "../output/output.ts";
import { quoteWord } from "../prompt/quoting.ts";
import { withClient } from "../with-client.ts";
import type { ImportedPut } from "./reading.ts";
import { applySync, planSync, type SyncPlan, type SyncStep } from "./sync-plan.ts";

/** Runs `import --sync` with the keys of a source that was read whole, and returns the exit status. */
export function syncPrefix(
  context: Context,
  call: Call,
  prefix: Bytes,
  wanted: readonly ImportedPut[],
): Promise<number> {
  if (wanted.length === 0)
    throw new KvraftError(
      "INVALID_ARGUMENT",
      "Cannot sync: the source has no keys; kvraft delete --prefix empties a prefix",
    );
  return withClient(context, call.settings, async (client) => {
    await checkPrefix(client, prefix);
    if (wanted.every(({ key }) => equalBytes(key.subarray(prefix.length, 2 * prefix.length), prefix)))
      tellWarning(
        context,
        "the keys of the source begin with the prefix, and get it twice; export with --strip-prefix",
      );
    const plan = await planSync(client, prefix, wanted);
    const revision = call.flags.has("dry-run") ? plan.revision : await applySync(client, plan);
    if (revision === undefined) {
      const problem = `somebody has changed ${quoteWord(prefix)} meanwhile; check with --dry-run, and sync again`;
      tellProblem(context, "ConditionFalse", `kvraft: Cannot sync, and nothing was changed: ${problem}`);
      return exitStatus.negative;
    }
    context.stdout.write(reportOf(call, plan, revision));
    return exitStatus.done;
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

function reportOf({ flags, settings }: Call, { steps, unchanged }: SyncPlan, revision: number): string {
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
