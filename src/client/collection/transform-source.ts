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
  /("(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|`(?:[^`\\]|\\.)*`)|(?<!\\)\/\/.*|\/\*[\s\S]*?\*\//g;
/** Matches `o.name`, `o["name"]` and `"name" in o`. */
const access = /(?<!\.)\.([\w$]+)|[\w$\]).]\[["'`]([^"'`]+)["'`]\]|["']([^"']+)["']\s*in\b/g;
/** Matches each name that may belong to a destructuring pattern. */
const listed = /[{,]\s*["']?([\w$-]+)["']?\s*(?=[,}=]|:(?!\s*(?:undefined|void 0)\b))/g;
const parameter = /^(?:function\b[^(]*)?\(?\s*(?:\{(?<fields>[^{}]*)\}|(?<variable>[\w$]+))/;
const assignment = /\{(?<fields>[^{}]*)\}\s*=\s*(?<variable>[\w$]+)\s*(?:[;\n]|\?\?|\|\|)/;
/** These uses of a variable read none of its fields. */
const guard =
  /(?:\btypeof |!|\bisArray\()[\w$]+(?![\w$(.])|\breturn [\w$]+(?=\s*[;\n}])|[\w$]+\s*[!=]==?\s*null\b/g;
/** These keywords and functions stand before a bracket, and single out no field. */
const harmless = new RegExp(
  [
    /\bfunction\b\s*[\w$]*|(?<!\.)\b(?:if|for|while|switch|return|typeof|const|let|var|of|in)\b/,
    /\b(?:(?:Object|JSON|Array)\.\w+|structuredClone|String|Number|Boolean|omit\)?)(?=\()/,
    /\.(?:includes|startsWith|endsWith|replace|replaceAll|split|slice|join)\((?:\/(?:\\.|[^/])+\/)?/,
    /\.(?:map|flatMap|filter|forEach|reduce)(?=\(\s*(?:\([^()]*\)|[\w$]+)\s*=>)/,
  ]
    .map(({ source }) => source)
    .join("|"),
  "g",
);
const callWithField = /(?<=[\w$)\].]\s*\()(?<variable>[\w$]+)\??\.[\w$]+(?=\))/g;
/** Matches a call with arguments, a read of `o[name]`, a bound function, and a name that `\w` cannot match. */
const unreadable =
  /[\w$)\].]\s*\((?!\))|[\w$)\].]\[[a-zA-Z_$][^\]]*\](?!\s*=[^=])|\[native code\]|[^\t-~]|\\[ux]/;

/** Returns undefined if the transform may use a field that its source text does not name. */
export function transformSourceOf(transform: object): TransformSource | undefined {
  const code = `${transform}`.replace(stringOrComment, "$1").replace(/\bdelete [^\s;,)}]+/g, "");
  const input = parameter.exec(code)?.groups?.["variable"];
  const calls = code.replace(harmless, ";");
  const otherCalls = calls.replace(callWithField, (field, variable) => (variable === input ? "" : field));
  if (unreadable.test(otherCalls)) return undefined;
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
