/**
 * Reads from the source text of a transform which fields it uses. No getter tells what it reads from its own copy of an
 * object, or whether it reads a field only to leave it out.
 */

export interface TransformSource {
  readonly used: readonly string[];
  /** As `password` in `({ password, ...rest }) => rest`. */
  readonly discarded: readonly string[];
  /** Whether it gives a variable to a function, which may use any field. */
  readonly hasCall: boolean;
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
const call = /(?<!\b(?:function|if)\b\s*[\w$]*)[\w$]\(\s*(?:[a-zA-Z_$]|\{\s*\.\.\.)/;

export function transformSourceOf(transform: object): TransformSource {
  const code = `${transform}`.replace(stringOrComment, "$1").replace(/\bdelete [^\s;,)}]+/g, "");
  const discarded = discardedIn(code);
  const used = [...code.matchAll(access), ...code.matchAll(listed)].map(
    ([, ...names]) => names.find(Boolean)!,
  );
  return {
    used: used.filter((name) => !discarded.includes(name)),
    discarded,
    hasCall: call.test(code.replace(guard, "")),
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
