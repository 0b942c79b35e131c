/**
 * Reads from the source text of a transform which fields it uses. No getter tells what it reads from its own copy of an
 * object, or whether it reads a field only to leave it out.
 */

export interface TransformSource {
  readonly used: readonly string[];
  /** As `password` in `({ password, ...rest }) => rest`. */
  readonly discarded: readonly string[];
}

const stringOrComment = /("(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|`(?:[^`\\]|\\.)*`)|\/\/.*|\/\*[\s\S]*?\*\//g;
/** Matches `o.name`, `o["name"]` and `"name" in o`. */
const access = /(?<!\.)\.([\w$]+)|[\w$\]).]\[["'`]([^"'`]+)["'`]\]|["']([^"']+)["']\s*in\b/g;
/** Matches a destructuring pattern before `=`, or as the only parameter. */
const pattern = /\{([^{}]*)\}(?=\s*=[^=]|\s*\)\s*(?:=>|\{))/g;

export function transformSourceOf(transform: object): TransformSource {
  const code = `${transform}`.replace(stringOrComment, "$1").replace(/\bdelete [^\s;,)}]+/g, "");
  const words = Map.groupBy(code.match(/[\w$]+/g) ?? [], (word) => word);
  const used = Array.from(code.matchAll(access), ([, ...names]) => names.find(Boolean)!);
  const discarded: string[] = [];
  for (const [, fields] of code.matchAll(pattern))
    for (const field of fields!.split(",")) {
      const [, name, variable = name] = /^\s*["']?([\w$-]+)["']?\s*(?::\s*([\w$]+))?/.exec(field) ?? [];
      if (name !== undefined) (words.get(variable!)?.length === 1 ? discarded : used).push(name);
    }
  return { used, discarded };
}
