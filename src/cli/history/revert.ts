/** What `rollback` and `undo` share: the preview, the question, and the report. */
import { changesIn, type RollbackStep, type RollbackSummary } from "../../client/writes/rollback.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { usageError } from "../args.ts";
import type { Call, Context, Flag, Syntax } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { isDeclined } from "../kv/delete.ts";
import { encodeText, jsonLine, keysText } from "../output/output.ts";
import { showElapsed } from "../output/progress-line.ts";
import { quoteWord } from "../output/quoting.ts";
import { withUndoHint } from "../output/undo-hint.ts";

export const confirmationFlags = [
  { name: "yes", summary: "do not ask" },
  { name: "dry-run", summary: "only show what would change" },
] as const satisfies readonly Flag[];

export interface TakeBack {
  readonly verbs: { readonly question: string; readonly would: string; readonly did: string };
  /** The text after the number of keys in the question and in the report, such as "from revision 9 to 7". */
  readonly way: string;
  readonly prefix: Bytes | undefined;
  /** Yields the change for each key. Every call yields the same steps. */
  steps(nowMs: number): AsyncIterable<RollbackStep>;
  preview(steps: AsyncIterable<RollbackStep>): Promise<RollbackSummary>;
  apply(steps: AsyncIterable<RollbackStep>, onRevision: (revision: number) => void): Promise<RollbackSummary>;
  /** Ends the report if there are conflicts. `keys` is their number, such as "2 keys". */
  conflictText(keys: string, summary: RollbackSummary): string;
  json(summary: RollbackSummary, isDryRun: boolean): object;
}

type Action = keyof RollbackSummary["counts"];

export function checkCanConfirm(
  { stdin }: Context,
  { flags }: Call<"yes" | "dry-run">,
  command: Syntax,
): void {
  if (!stdin.isTerminal && !flags.has("yes") && !flags.has("dry-run"))
    throw usageError(`${command.name} cannot ask without a terminal; add --dry-run or --yes`, command);
}

export async function takeBack(
  context: Context,
  call: Call<"yes" | "dry-run">,
  work: TakeBack,
): Promise<number> {
  const { flags, settings } = call;
  const { verbs, way } = work;
  const nowMs = Date.now();
  const [isJson, isDryRun] = [settings.format === "json", flags.has("dry-run")];
  const preview = await work.preview(withProgress(context, "comparing", work.steps(nowMs)));
  const count = changesIn(preview);
  const asks = count > 0 && !isDryRun && !flags.has("yes");
  if (!isJson || asks)
    (isJson ? context.stderr : context.stdout).write(
      linesOf(call, preview, ["restore", "revert", "delete", "skip", "conflict"]),
    );
  if (asks && (await isDeclined(context, `${verbs.question} ${keysText(count)} ${way}? [y/N] `)))
    return exitStatus.negative;
  return withUndoHint(context, settings, work.prefix, async (onRevision, signal) => {
    const result =
      isDryRun || count === 0
        ? preview
        : await work.apply(withProgress(context, "writing", work.steps(nowMs), signal), onRevision);
    const { conflict } = result.counts;
    const left = conflict === 0 ? "" : work.conflictText(keysText(conflict), result);
    const sum = `${isDryRun ? verbs.would : verbs.did} ${keysText(changesIn(result))} ${way}${left}\n`;
    const late = linesOf(call, result, conflict > preview.counts.conflict ? ["conflict"] : []);
    context.stdout.write(isJson ? jsonLine(work.json(result, isDryRun)) : late + sum);
    return conflict === 0 ? exitStatus.done : exitStatus.negative;
  });
}

async function* withProgress(
  { stderr }: Context,
  doing: string,
  steps: AsyncIterable<RollbackStep>,
  signal?: AbortSignal,
): AsyncGenerator<RollbackStep> {
  let count = 0;
  using _progress = showElapsed(stderr, () => `${doing}: ${count} keys`);
  for await (const step of steps) {
    signal?.throwIfAborted();
    count++;
    yield step;
  }
  signal?.throwIfAborted();
}

const reasons: Partial<Record<Action, string>> = { skip: " (a lease, or an expired TTL)" };

function linesOf(
  { settings: { encoding } }: Call,
  { counts, samples }: RollbackSummary,
  actions: readonly Action[],
): string {
  return actions
    .flatMap((action) => {
      const keys = samples.filter((sample) => sample.action === action);
      const texts = keys.map(({ key }) =>
        encoding === "bytes" ? quoteWord(key) : encodeText(key, encoding),
      );
      if (keys.length > 0 && counts[action] > keys.length)
        texts.push(`... and ${counts[action] - keys.length} more`);
      return texts.map((text) => `${action.padEnd(8)} ${text}${reasons[action] ?? ""}\n`);
    })
    .join("");
}
