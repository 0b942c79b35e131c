/**
 * Reads from the source text of a transform which fields it uses. No getter tells what it reads from its own copy of an
 * object, or whether it reads a field only to leave it out.
 */

export interface TransformSource {
  readonly used: readonly string[];
  /** As `password` in `({ password, ...rest }) => rest`. */
  readonly discarded: readonly string[];
  /** Whether it gives a field to a function, which may use any part of that field. */
  readonly passesField: boolean;
}

const stringOrComment =
  /("(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|`(?:[^`\\]|\\.)*`)|(?<=\s)\/\/.*|(?<![\\/])\/\*[\s\S]*?\*\//g;
/** Matches `o.name`, `o["name"]` and `"name" in o`. */
const access = /(?<!\.)\.([\w$]+)|(?<=[\w$\]).])\[["'`]([^"'`]+)["'`]\]|["']([^"']+)["']\s*in\b/g;
/** Matches each name that may belong to a destructuring pattern. */
const listed = /[{,]\s*(?:([\w$]+)|"([^"]+)"|'([^']+)')\s*(?=[,}=]|:(?!\s*(?:undefined|void 0)\b))/g;
/** Matches `delete o.name`, and the names in `omit(o, ["name"])`. */
const removal = /\bdelete [^\s;,)}]+|(?<=\bomit\)?\([\w$]+),[\s[]*(?:["'][\w$-]+["'][\s,\]]*)+(?=\))/g;
const parameter = /^(?:function\b[^(]*)?\(?\s*(?:\{(?<fields>[^{}]*)\}|(?<variable>[\w$]+))/;
const assignment = /\{(?<fields>[^{}]*)\}\s*=\s*(?<variable>[\w$]+)\s*(?:[;\n]|\?\?|\|\|)/;
/** These uses of a variable read none of its fields. */
const guard =
  /(?:\btypeof |!|\bisArray\()[\w$]+(?![\w$(.])|\breturn [\w$]+(?=\s*[;\n}])|(?<![\w$])[\w$]+\s*[!=]==?\s*null\b/g;

/** Keywords before a bracket, and functions that neither read a field of their argument nor rename it at will. */
const harmless = anyOf(
  /\bfunction\b\s*[\w$]*|(?<!\.)\b(?:if|switch|catch|return|typeof|const|let|var)\b/,
  /\b(?:structuredClone|omit\)?|String|Number|Boolean|Date|Error|parseInt|parseFloat|isArray|Math\.\w+)(?=\()/,
  /\bObject\.assign\(\s*\{\}|\bJSON\.parse\(JSON\.stringify\([\w$]+\)\)/,
  /(?<=(?:=>|\breturn|\?|\.\.\.)\s*)Object\.fromEntries\(\s*Object\.entries/,
  /\.filter(?=\(\s*\(\[)/,
  // Each entry keeps its name, or gets it in lower case or in camel case.
  /\.map\(\s*\(\[([\w$]+), ?[\w$]+\]\)\s*=>\s*\[\s*\1(?:,|\.toLowerCase\(\),|\.replace\(\/(?:_|\[[-_]+\])[^/$]+\/g,)/,
  /\.(?:has|includes|startsWith|endsWith)\((?=[^,()]*\))|\.(?:replace|replaceAll|split|slice|join)\((?=["'/\d-])/,
);
const callWithField = /(?<=[\w$)\].]\s*\()(?<variable>[\w$]+)\??\.[\w$]+(?=\))/g;
const unreadable = anyOf(
  // A call with arguments, a loop, or a bound function.
  /[\w$)\].]\s*\((?!\))|\[native code\]/,
  // A computed name.
  /[\w$)\].]\[(?!\d+\]|"[^"]*"\]|'[^']*'\])|[{,]\s*\[[^\]]*\]\s*:|[^"'\s]\s*\bin\b/,
  // A name that `\w` cannot match.
  /[^\t-~]|\\[ux]/,
);

function anyOf(...patterns: readonly RegExp[]): RegExp {
  return new RegExp(patterns.map(({ source }) => source).join("|"), "g");
}

/** Returns undefined if the transform may use a field that its source text does not name. */
export function transformSourceOf(transform: object): TransformSource | undefined {
  const code = `${transform}`.replace(stringOrComment, "$1").replace(removal, "");
  const input = parameter.exec(code)?.groups?.["variable"];
  const calls = code.replace(harmless, ";");
  const otherCalls = calls.replace(callWithField, (field, variable) => (variable === input ? "" : field));
  if (otherCalls.search(unreadable) >= 0) return undefined;
  const discarded = discardedIn(code);
  const used = [...code.matchAll(access), ...code.matchAll(listed)].map(
    ([, ...names]) => names.find(Boolean)!,
  );
  return {
    used: used.filter((name) => !discarded.includes(name)),
    discarded,
    passesField: otherCalls !== calls,
  };
}

/** Only one pattern may get the input. Otherwise a function that is called could read the field. */
function discardedIn(code: string): string[] {
  const reading = Map.groupBy(code.replace(guard, "").match(/[\w$]+/g) ?? [], (word) => word);
  const countOf = (word = ""): number | undefined => reading.get(word)?.length;
  const all = Object.groupBy(code.match(/[\w$]+/g) ?? [], (word) => word);
  const [input, later] = [parameter.exec(code)?.groups, assignment.exec(code)?.groups];
  const isOnlyUse = later?.["variable"] === input?.["variable"] && countOf(input?.["variable"]) === 2;
  const fields = input?.["fields"] ?? (isOnlyUse ? later!["fields"]! : "");
  return fields.split(",").flatMap((field) => {
    const [, name, variable = name] = /^\s*([\w$]+)\s*(?::\s*([\w$]+))?\s*$/.exec(field) ?? [];
    return name !== undefined && [name, variable].every((word) => all[word!]?.length === 1) ? name : [];
  });
}
