/** The formats of `export` that other programs read. They hold only keys and values, and `import` reads them back equal. */
import { type Bytes, fromUtf8Strict } from "../../lib/bytes.ts";
import { jsonText } from "../output/output.ts";

export interface ExportFormat {
  /** The lines around the entries of a file with `count` keys. */
  frame(count: number): readonly [first?: string, last?: string];
  /** Says why the format cannot hold a key with its value. It quotes no value, which may be secret. */
  problemOf(key: string, value: Bytes): string | undefined;
  entryOf(key: string, value: Bytes, isLast: boolean): string;
}

/** YAML finds the colon only this far from the start of a key. */
const yamlKeyLengthMax = 1024;
const notText = "its value is not UTF-8 text";

/** sh, bash or zsh refuses, changes or evaluates what is assigned to these: bash runs `RANDOM='a[$(date)]'`. */
const shellVariables = new Set(
  `ARGC BASHOPTS BASHPID BASH_ARGC BASH_ARGV BASH_COMMAND BASH_COMPAT BASH_ENV BASH_LINENO BASH_MONOSECONDS
  BASH_SOURCE BASH_SUBSHELL BASH_VERSINFO BASH_XTRACEFD COLUMNS DIRSTACK EGID EPOCHREALTIME EPOCHSECONDS ERRNO
  EUID FUNCNAME FUNCNEST GID GROUPS HISTCHARS HISTCMD HISTSIZE KEYBOARD_HACK KEYTIMEOUT LINENO LINES LISTMAX
  MAILCHECK OPTIND PPID PROMPT PROMPT4 PROMPT_COMMAND PS0 PS1 PS2 PS3 PS4 RANDOM SAVEHIST SECONDS SHELLOPTS
  SHLVL SRANDOM TRY_BLOCK_ERROR TRY_BLOCK_INTERRUPT TTYIDLE UID USERNAME ZLE_RPROMPT_INDENT ZSH_EVAL_CONTEXT
  ZSH_SUBSHELL _ aliases builtins commands dis_aliases dis_builtins dis_functions dis_functions_source
  dis_galiases dis_patchars dis_reswords dis_saliases funcfiletrace funcsourcetrace funcstack functions
  functions_source functrace galiases histchars history historywords jobdirs jobstates jobtexts keymaps
  modules nameddirs options parameters patchars pipestatus reswords saliases status termcap terminfo userdirs
  usergroups widgets zsh_eval_context zsh_scheduled_events`.split(/\s+/),
);

export const exportFormats: ReadonlyMap<string, ExportFormat> = new Map(
  Object.entries<ExportFormat>({
    env: {
      frame: () => [],
      problemOf(key, value) {
        if (!/^[A-Za-z_]\w*$/.test(key))
          return "a variable's name has only letters, digits and _, and no digit first (--strip-prefix removes --prefix)";
        if (shellVariables.has(key)) return "a shell does not keep this variable as text";
        if (value.includes(0)) return "its value has a zero byte";
        return fromUtf8Strict(value) === undefined ? notText : undefined;
      },
      entryOf: (key, value) => `${key}=${shellString(fromUtf8Strict(value)!)}`,
    },
    json: {
      frame: () => ["{", "}"],
      problemOf: (_, value) => (fromUtf8Strict(value) === undefined ? notText : undefined),
      entryOf: (key, value, isLast) =>
        `  ${jsonText(key)}: ${jsonText(fromUtf8Strict(value))}${isLast ? "" : ","}`,
    },
    yaml: {
      frame: (count) => (count === 0 ? ["{}"] : []),
      problemOf: (key) =>
        yamlString(key).length > yamlKeyLengthMax
          ? `it has more than ${yamlKeyLengthMax} characters in quotes`
          : undefined,
      entryOf(key, value) {
        const text = fromUtf8Strict(value);
        return `${yamlString(key)}: ${text === undefined ? `!!binary ${value.toBase64()}` : yamlString(text)}`;
      },
    },
  }),
);

/** An empty pair of quotes keeps a carriage return or a byte order mark away from a line break, where readers drop it. */
function shellString(text: string): string {
  return `'${text.replaceAll("'", "'\\''").replaceAll(/\r(?=\n)|\n(?=\ufeff)/g, "$&''")}'`;
}

/** Always in quotes, so that `no` and `1.10` stay text. YAML forbids or folds a few characters that JSON allows. */
function yamlString(text: string): string {
  return jsonText(text).replaceAll(
    /[\u2028\u2029\ufeff\ufffe\uffff]/g,
    (mark) => `\\u${mark.charCodeAt(0).toString(16)}`,
  );
}
