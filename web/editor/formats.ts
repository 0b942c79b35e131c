import { type JSONVisitor, printParseErrorCode, visit as visitJson } from "jsonc-parser";
import { isCollection, isScalar, parseAllDocuments, visit } from "yaml";
import { withoutByteOrderMark } from "../byte-text.ts";

export type Format = "JSON" | "YAML";

/** Returns the format of a text that is a valid object or list. Almost any other text would be a valid scalar of YAML. */
export function formatOf(text: string): Format | undefined {
  if (/^\s*[{[]/.test(text) && problemOf("JSON", text) === undefined) return "JSON";
  return problemOf("YAML", text) === undefined ? "YAML" : undefined;
}

/** Returns why the text is not valid in the format, or undefined if it is. */
export function problemOf(format: Format, text: string): string | undefined {
  try {
    if (format === "JSON") checkJson(withoutByteOrderMark(text));
    else checkYaml(text);
    return undefined;
  } catch (error) {
    // The other lines quote the text.
    return (error as Error).message.split("\n")[0]!.replace(/[:.]$/, "");
  }
}

/** The messages of JSON.parse differ between browsers, and often name no line. */
function checkJson(text: string): void {
  const onError: JSONVisitor["onError"] = (code, _offset, _length, line, column) => {
    const words = printParseErrorCode(code).replace(/\B[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
    throw new Error(`${words} at line ${line + 1}, column ${column + 1}`);
  };
  visitJson(text, { onError }, { disallowComments: true });
  JSON.parse(text);
}

function checkYaml(text: string): void {
  // The library's own search for repeated keys takes quadratic time.
  const documents = parseAllDocuments(text, { uniqueKeys: false });
  for (const document of documents) {
    if (document.errors.length > 0) throw document.errors[0];
    const anchors = new Set<string | undefined>();
    visit(document, {
      Value: (_, { anchor }) => void anchors.add(anchor),
      Alias(_, { source }) {
        if (!anchors.has(source)) throw new Error(`The alias *${source} has no anchor`);
      },
    });
    visit(document, { Map: (_, { items }) => checkUnique(items.map(({ key }) => key)) });
  }
  if (!documents.some(({ contents }) => isCollection(contents)))
    throw new Error("It is one plain text, and neither a mapping nor a list");
}

function checkUnique(keys: readonly unknown[]): void {
  const seen = new Set<unknown>();
  for (const { value } of keys.filter(isScalar)) {
    if (seen.has(value)) throw new Error(`The key ${value} is there twice`);
    seen.add(value);
  }
}
