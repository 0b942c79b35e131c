import { globalFlags, usageError } from "../args.ts";
import type { Command, Flag } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { flagOf } from "../flag-tokens.ts";

/**
 * The Tab completion script for each shell. A script gets its candidates from `kvraft completion SHELL -- WORDS`, so it
 * needs no update when kvraft is upgraded. That command prints one line per candidate: the word, a tab, and a description.
 * If it prints nothing, the shell completes file names.
 */
const scripts = new Map([
  [
    "bash",
    `_kvraft() {
  local line=\${COMP_LINE:0:COMP_POINT} words word rest
  read -ra words <<< "$line"
  [[ $line == *' ' ]] && words+=('')
  COMPREPLY=()
  while read -r word rest; do COMPREPLY+=("\${word#*=}"); done \\
    < <("\${words[0]/#\\~/$HOME}" completion bash -- "\${words[@]:1}" 2> /dev/null)
}
complete -o default -F _kvraft kvraft
`,
  ],
  [
    "zsh",
    `#compdef kvraft
_kvraft() {
  local -a found
  found=(\${(f)"$(\${~words[1]} completion zsh -- "\${(@)words[2,CURRENT]}" 2> /dev/null)"})
  found=(\${found/$'\\t'/:})
  _describe kvraft found || _files
}
if [[ $funcstack[1] == _kvraft ]]; then _kvraft; else compdef _kvraft kvraft; fi
`,
  ],
  [
    "fish",
    `function __kvraft_candidates
  set -l words (commandline -opc)
  set -l typed (commandline -ct)
  set -l program (string replace -r '^~/' "$HOME/" -- $words[1])
  $program completion fish -- $words[2..] "$typed" 2> /dev/null | string match '*'
  or __fish_complete_path "$typed"
end
complete -c kvraft -f -a '(__kvraft_candidates)'
`,
  ],
]);

export const completionCommand: Command = {
  name: "completion",
  summary: "Print the script with which Tab completes commands and flags",
  usage: [...scripts.keys()].join("|"),
  argumentsMin: 1,
  argumentsMax: 1,
  runsProgram: true,
  isShellOnly: true,
  flags: [],
  details:
    "Put the example for your shell into ~/.bashrc, ~/.zshrc (after compinit) or ~/.config/fish/config.fish.",
  examples: [
    'eval "$(kvraft completion bash)"',
    'eval "$(kvraft completion zsh)"',
    "kvraft completion fish | source",
  ],
  run: async ({ stdout }, { positionals: [shell], program: words = [] }, groups) => {
    const script = scripts.get(shell!);
    if (script === undefined)
      throw usageError(`The shell is ${JSON.stringify(shell)}, must be bash, zsh or fish`, completionCommand);
    const typed = words.at(-1);
    if (typed === undefined) stdout.write(script);
    else {
      const commands = groups.flatMap((group) => group.commands);
      for (const [word, description] of new Map(candidates(words.slice(0, -1), typed, commands)))
        if (word.startsWith(typed)) stdout.write(`${word}\t${description}\n`);
    }
    return exitStatus.done;
  },
};

type Candidate = readonly [word: string, description: string];

/** Returns the completion candidates for the partial word `typed`. `before` holds the preceding words of the line. */
function candidates(before: readonly string[], typed: string, commands: readonly Command[]): Candidate[] {
  const allFlags = [...globalFlags, ...commands.flatMap(({ flags }) => flags)];
  if (before.some((word) => word === "--" || flagOf(word, allFlags)?.takesProgram)) return [];
  const words = before.filter(
    (word, at) => !word.startsWith("-") && !flagOf(before[at - 1], allFlags)?.value,
  );
  const line = words
    .slice(words[0] === "help" ? 1 : 0)
    .map((word) => `${word} `)
    .join("");
  const command = commands.find(({ name, aliases = [] }) =>
    [name, ...aliases].some((each) => line.startsWith(`${each} `)),
  );
  const own = command ?? commands.find(({ name }) => name === words[0]);
  const flags = [...(own?.flags ?? []), ...globalFlags].filter(({ isHidden }: Flag) => !isHidden);
  const value = flagOf(before.at(-1), flags)?.value;
  if (value !== undefined) return choicesIn(value);
  const [name, begun] = typed.split("=");
  if (begun !== undefined)
    return choicesIn(flagOf(name, flags)?.value ?? "").map(([choice]) => [`${name}=${choice}`, ""]);
  if (typed.startsWith("-")) return flags.map(({ name, summary }) => [`--${name}`, summary]);
  if (command !== undefined)
    return choicesIn(`${command.name} ${command.usage}`.split(" ")[words.length] ?? "");
  return commands
    .filter(({ name }) => name.startsWith(line))
    .map(({ name, summary }) => {
      const [word, second] = name.slice(line.length).split(" ");
      return [word!, second === undefined ? summary : `The ${word} commands`];
    });
}

/** Returns the choices that a placeholder such as `plain|json` lists. A placeholder such as `FILE` has none. */
function choicesIn(placeholder: string): Candidate[] {
  return /^[a-z]+(\|[a-z]+)+$/.test(placeholder) ? placeholder.split("|").map((word) => [word, ""]) : [];
}
