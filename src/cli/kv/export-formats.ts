/** The formats of `export` that other programs read. They hold only keys and values, and `import` reads them back equal. */
import { type Bytes, fromUtf8Strict } from "../../lib/bytes.ts";
import { jsonEscapeOf } from "../../lib/text.ts";
import { jsonText } from "../output/output.ts";

export interface ExportFormat {
  /** Returns why the format cannot hold this key or value, if so. The text never quotes the value, which may be secret. */
  problemOf(key: string, value: Bytes): string | undefined;
  /** Says why a reader may get something else from a value than its user expects. */
  warningsOf?(value: Bytes): readonly string[];
  /** Returns all text from the end of the previous entry to the end of this one. */
  entryOf(key: string, value: Bytes, previous: string | undefined): string;
  /** Returns the text after the last entry. */
  endOf(last: string | undefined): string;
}

/** YAML finds the colon only this far from the start of a key. */
const yamlKeyLengthMax = 1024;
const notText = "its value is not UTF-8 text";
const onlyForShells =
  "a shell reads the value right, but Node.js, Bun or a dotenv library does not; give --format dotenv for those";
const notForDotenv =
  "Node.js, Bun and the dotenv libraries do not read its value alike, because of a $, a carriage return, " +
  "or its quotes and backslashes; --format json holds any text";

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
      problemOf: (key, value) =>
        shellVariables.has(key)
          ? "a shell does not keep this variable as text"
          : variableProblemOf(key, value),
      warningsOf(value) {
        const text = fromUtf8Strict(value)!;
        const isForShells = dotenvString(text) !== shellString(text);
        return [...lineBreakWarnings(text), ...(isForShells ? [onlyForShells] : [])];
      },
      entryOf: (key, value) => `${key}=${shellString(fromUtf8Strict(value)!)}\n`,
      endOf: () => "",
    },
    dotenv: {
      problemOf: (key, value) =>
        variableProblemOf(key, value) ??
        (dotenvString(fromUtf8Strict(value)!) === undefined ? notForDotenv : undefined),
      warningsOf: (value) => lineBreakWarnings(fromUtf8Strict(value)!),
      entryOf: (key, value) => `${key}=${dotenvString(fromUtf8Strict(value)!)}\n`,
      endOf: () => "",
    },
    json: {
      problemOf: (_, value) => (fromUtf8Strict(value) === undefined ? notText : undefined),
      entryOf: (key, value, previous) =>
        `${previous === undefined ? "{" : ","}\n  ${jsonText(key)}: ${jsonText(fromUtf8Strict(value))}`,
      endOf: (last) => (last === undefined ? "{\n}\n" : "\n}\n"),
    },
    yaml: {
      problemOf: (key) =>
        yamlString(key).length > yamlKeyLengthMax
          ? `it has more than ${yamlKeyLengthMax} characters in quotes`
          : undefined,
      entryOf: (key, value) => `${yamlString(key)}: ${yamlValue(value)}\n`,
      endOf: (last) => (last === undefined ? "{}\n" : ""),
    },
  }),
);

function variableProblemOf(key: string, value: Bytes): string | undefined {
  if (!/^[A-Za-z_]\w*$/.test(key))
    return (
      "a variable's name has only letters, digits and _, and no digit first " +
      "(--strip-prefix removes --prefix, and --env-names makes DB_HOST of db/host)"
    );
  if (value.includes(0)) return "its value has a zero byte";
  return fromUtf8Strict(value) === undefined ? notText : undefined;
}

/** A text of several lines, such as a certificate, is meant to end with a line break. */
function lineBreakWarnings(text: string): string[] {
  const isOneLine = text.endsWith("\n") && !text.trimEnd().includes("\n");
  return isOneLine ? ["the value ends with a line break; import --trim removes that"] : [];
}

/**
 * Returns a spelling that Node.js, Bun, dotenv and python-dotenv read alike, if there is one. They share no escape. All
 * drop or change a carriage return, and Bun expands variables even in single quotes.
 */
function dotenvString(text: string): string | undefined {
  if (/\r|\$[\w{]|\\\$|\n\ufeff/.test(text)) return undefined;
  if (!/'|\\\\|\\$/.test(text)) return `'${text}'`;
  if (!/["\\]/.test(text)) return `"${text}"`;
  return /^['"`\s]|\s$|[#\p{Cc}\u2028\u2029]/u.test(text) ? undefined : text;
}

/** An empty pair of quotes keeps a carriage return or a byte order mark away from a line break, where readers drop it. */
function shellString(text: string): string {
  return `'${text.replaceAll("'", "'\\''").replaceAll(/\r(?=\n)|\n(?=\ufeff)/g, "$&''")}'`;
}

export function yamlValue(value: Bytes): string {
  const text = fromUtf8Strict(value);
  return text === undefined ? `!!binary ${value.toBase64()}` : yamlString(text);
}

/** Always in quotes, so that `no` and `1.10` stay text. */
export function yamlString(text: string): string {
  return yamlSafe(jsonText(text));
}

/** YAML forbids or folds a few characters that JSON allows. */
export function yamlSafe(json: string): string {
  return json.replaceAll(/[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]/g, jsonEscapeOf);
}
