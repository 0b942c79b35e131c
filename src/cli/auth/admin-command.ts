import type { Call, Client, Command, Context, Flag } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { tellProblem } from "../output/messages.ts";
import { printDone } from "../output/output.ts";
import type { Target } from "../target.ts";
import { withBriefClient, withClient } from "../with-client.ts";

type Description = Pick<Command, "name" | "summary" | "usage" | "details" | "examples"> &
  Partial<Omit<Command, "run">>;

/** Validates a command's arguments before any password prompt. Returns the function that sends the command's requests. */
type Prepare<Result, Name extends string = never> = (
  call: Call<NoInfer<Name>>,
  context: Context,
  command: Command,
) => (client: Client, target: Target) => Promise<Result>;

export const exitStatusOfChange = [
  "Exit status:",
  "  0  the change is in force",
  "  1  the change does not fit the present users and roles",
  "  4  the login failed, or the user may not make this change",
].join("\n");

/** Makes a command that changes the users or roles, and prints OK. */
export function changingCommand<Name extends string = never>(
  description: Description & { readonly flags?: readonly Flag<Name>[] },
  prepare: Prepare<void, Name>,
): Command {
  const details = `${description.details}\n\n${exitStatusOfChange}`;
  return commandOf({ ...description, details }, withClient, prepare, (_, context, { settings }) => {
    printDone(context, settings, "OK", { ok: true });
    return exitStatus.done;
  });
}

/** Makes a command that prints its result, such as `role show`. An undefined result is reported as "not found". */
export function showingCommand(description: Description, prepare: Prepare<string | undefined>): Command {
  return commandOf(description, withBriefClient, prepare, (text, { stdout, stderr }) => {
    if (text === undefined)
      tellProblem({ stderr }, "NOT_FOUND", `${description.name.split(" ")[0]} not found`);
    else stdout.write(text);
    return text === undefined ? exitStatus.negative : exitStatus.done;
  });
}

/** Makes a command for managing users and roles. By default, it takes one argument for each `<word>` in its `usage`. */
function commandOf<Result, Name extends string>(
  description: Description,
  open: typeof withBriefClient,
  prepare: Prepare<Result, Name>,
  print: (result: Result, context: Context, call: Call) => number,
): Command {
  const count = description.usage.split("<").length - 1;
  const command: Command<Name> = {
    argumentsMin: count,
    argumentsMax: count,
    flags: [],
    ...description,
    run: async (context, call) => {
      const work = prepare(call, context, command);
      return open(context, call.settings, async (client, target) =>
        print(await work(client, target), context, call),
      );
    },
  };
  return command;
}
