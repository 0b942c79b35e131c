/**
 * The JSON form of a transaction. It has the same statements as the text form, each as an object with the field `type`:
 *
 *     {"if": [{"type": "value", "key": "alice", "operator": "=", "operand": "100"}],
 *      "then": [{"type": "put", "key": "alice", "value": "90"}, {"type": "increment", "key": "bob", "by": 10}],
 *      "else": [{"type": "get", "key": "alice"}]}
 *
 * Bytes that are not UTF-8 text are in fields such as `keyBase64` or `valueHex`. A transaction inside of a transaction is an
 * object with the type `txn`. Keys and values must be strings, because a JSON number has many spellings (1, 1.0, 1e0).
 */
import { isUtf8 } from "node:buffer";
import { suggest } from "../../config/suggest.ts";
import type { Comparison } from "../../kv/transaction/comparison.ts";
import type { Operation, Transaction } from "../../kv/transaction/transaction.ts";
import { type Bytes, fromUtf8, toHex } from "../../lib/bytes.ts";
import type { KvraftError } from "../../lib/error.ts";
import type { Call, Flag, Settings } from "../context.ts";
import { formOf, formsOf } from "../kv/field-forms.ts";
import { rangeFlags } from "../kv/range-flags.ts";
import { decodeArgument } from "../output/output.ts";
import { measureJson } from "../request-size.ts";
import { type JsonNode, parseJsonText } from "./json-text.ts";
import { Parts, TransactionSource } from "./parts.ts";
import { type Action, actions, type Condition, conditions } from "./statements.ts";

/** Parses a transaction written as JSON. Throws a KvraftError with the line number of the first problem. */
export function parseJson(content: Bytes, settings: Settings, path: string | undefined): Transaction {
  return new JsonReader(settings, new TransactionSource(path)).read(content);
}

/** The fields of an object, by their names. */
type Fields = ReadonlyMap<string, JsonNode>;

const conditionTypes = conditions.map(({ name }) => name.replace("if ", ""));
const actionTypes = [...actions.map(({ name }) => name), "txn"];
const lineFeed = 0x0a;

/** For each kind of statement, such as `put`, the field names that its JSON object may have. */
const knownFields = new Map(
  [...conditions, ...actions].map((statement) => {
    const { names, plainNames, flags } = statement;
    const all = new Set([...names, ...flags.map(nameOf)]);
    const isPlain = (name: string) =>
      plainNames.includes(name) || flags.some((flag) => flag.name === name && flag.takesBytes !== true);
    const known = [...all].flatMap((name) => (isPlain(name) ? [name] : formsOf(name).map(nameOf)));
    return [statement, ["type", ...known]] as const;
  }),
);

class JsonReader {
  readonly #settings: Settings;
  readonly #source: TransactionSource;

  constructor(settings: Settings, source: TransactionSource) {
    // Override --hex and --base64. In JSON, the name of a field gives its encoding, as in `keyHex`. `#bytesOf` converts
    // every key and value from that encoding to hex, so the code that uses these settings always gets hex.
    this.#settings = { ...settings, encoding: "hex" };
    this.#source = source;
  }

  read(content: Bytes): Transaction {
    measureJson(content, "The transaction");
    if (!isUtf8(content))
      throw this.#source.error(
        lineOfWrongBytes(content),
        "found bytes that are not UTF-8 text; write them in a field such as valueBase64 or valueHex",
      );
    return this.#transaction(
      parseJsonText(
        fromUtf8(content),
        (line, problem) => this.#source.error(line, problem),
        (line) => this.#source.countPart(line),
      ),
      1,
    );
  }

  #transaction(node: JsonNode, depth: number): Transaction {
    const { line } = node;
    this.#source.checkDepth(line, depth);
    const fields = this.#fieldsOf(node);
    this.#checkNames(fields, ["if", "then", "else", ...(depth > 1 ? ["type"] : [])]);
    const parts = new Parts(line);
    for (const item of this.#itemsOf(fields, "if")) parts.comparisons.push(this.#comparison(item));
    for (const item of this.#itemsOf(fields, "then")) parts.ifTrue.push(this.#operation(item, depth));
    for (const item of this.#itemsOf(fields, "else")) parts.ifFalse.push(this.#operation(item, depth));
    return parts.transaction;
  }

  #comparison(node: JsonNode): Comparison {
    const { line } = node;
    const { fields, type } = this.#itemOf(node);
    const condition = conditions.find(({ name }) => name === `if ${type}`);
    if (condition === undefined) throw this.#unknownType(line, type, conditionTypes);
    return this.#source.at(line, "", () => condition.compare(this.#callOf(condition, fields, line)));
  }

  #operation(node: JsonNode, depth: number): Operation {
    const { line } = node;
    const { fields, type } = this.#itemOf(node);
    if (type === "txn") return { type: "transaction", transaction: this.#transaction(node, depth + 1) };
    const action = actions.find(({ name }) => name === type);
    if (action === undefined) throw this.#unknownType(line, type, actionTypes);
    return this.#source.at(line, "", () => action.operate(this.#callOf(action, fields, line)));
  }

  /** Converts a statement in JSON form to the same arguments and flags that its text form, such as `put a 1`, would give. */
  #callOf(statement: Condition | Action, fields: Fields, line: number): Call {
    const isFlag = (name: string) => statement.flags.some((flag) => flag.name === name);
    const names = statement.names.filter((name) => !isFlag(name));
    const isBytes = (name: string) => !statement.plainNames.includes(name);
    this.#checkNames(fields, knownFields.get(statement)!);
    const given = names.map((name) =>
      isBytes(name) ? this.#bytesOf(fields, name) : this.#plainOf(fields, name),
    );
    const positionals = given.filter((text) => text !== undefined);
    const flags = new Map<string, string | true>();
    for (const flag of statement.flags) {
      const value = this.#flagOf(fields, flag);
      if (value !== undefined) flags.set(flag.name, value);
    }
    // A condition applies to either a key or a range, so its `argumentsMin` does not count the key. If no range is given,
    // the key is required: add 1 for it.
    const isRange = rangeFlags.some(({ name }) => flags.has(name));
    const wanted = statement.argumentsMin + (statement.kind === "condition" && !isRange ? 1 : 0);
    if (positionals.length < wanted)
      throw this.#source.error(
        line,
        `${statement.name} needs the field "${names[given.indexOf(undefined)]}"`,
      );
    return { settings: this.#settings, positionals, flags };
  }

  #flagOf(fields: Fields, { name, value, takesBytes }: Flag): string | true | undefined {
    if (takesBytes) return this.#bytesOf(fields, name);
    if (value !== undefined) return this.#plainOf(fields, name);
    const node = fields.get(name);
    if (node === undefined) return undefined;
    if (node.kind === "word" && node.text === "true") return true;
    if (node.kind === "word" && node.text === "false") return undefined;
    throw this.#source.error(node.line, `"${name}" must be true or false`);
  }

  /**
   * Decodes the field `<name>`, `<name>Hex` or `<name>Base64`, and returns its bytes as hexadecimal digits.
   * Returns undefined when there is no such field.
   */
  #bytesOf(fields: Fields, name: string): string | undefined {
    const form = formOf(formsOf(name), (each) => fields.has(each));
    if (form === undefined) return undefined;
    const node = fields.get(form.name)!;
    if (node.kind !== "string" || !node.text.isWellFormed())
      throw this.#source.error(node.line, `"${form.name}" must be a string`);
    this.#source.size.add(node.text.length, form.encoding);
    return toHex(this.#source.at(node.line, "", () => decodeArgument(node.text, form.encoding, name)));
  }

  /** Returns a scalar field, such as `operator` or `limit`, as a string: both 5 and "5" become "5". Undefined if absent. */
  #plainOf(fields: Fields, name: string): string | undefined {
    const node = fields.get(name);
    if (node === undefined) return undefined;
    if (node.kind === "word" || (node.kind === "string" && node.text.isWellFormed())) return node.text;
    throw this.#source.error(node.line, `"${name}" must be a string or a number`);
  }

  #itemOf(node: JsonNode): { fields: Fields; type: string } {
    const fields = this.#fieldsOf(node);
    const type = this.#plainOf(fields, "type");
    if (type === undefined) throw this.#source.error(node.line, 'an object has no field "type"');
    return { fields, type };
  }

  #fieldsOf(node: JsonNode): Fields {
    if (node.kind === "object") return node.fields;
    throw this.#source.error(node.line, 'found no object, wanted one such as {"type":"get","key":"a"}');
  }

  #itemsOf(fields: Fields, name: string): readonly JsonNode[] {
    const list = fields.get(name);
    if (list === undefined) return [];
    if (list.kind === "list") return list.items;
    throw this.#source.error(list.line, `"${name}" must be a list of objects`);
  }

  #checkNames(fields: Fields, known: readonly string[]): void {
    for (const [name, { line }] of fields) {
      if (known.includes(name)) continue;
      const near = suggest(name, known);
      const hint = near === undefined ? `, wanted one of: ${known.join(", ")}` : `; did you mean "${near}"?`;
      throw this.#source.error(line, `unknown field ${JSON.stringify(name)}${hint}`);
    }
  }

  #unknownType(line: number, type: string, wanted: readonly string[]): KvraftError {
    return this.#source.error(
      line,
      `found the type ${JSON.stringify(type)}, wanted one of: ${wanted.join(", ")}`,
    );
  }
}

function nameOf({ name }: { readonly name: string }): string {
  return name;
}

/** Returns the number of the first line that is not valid UTF-8, counting from 1. */
function lineOfWrongBytes(content: Bytes): number {
  // There may be millions of lines, so halve their range. All before `start` are valid, and one before `end` is not.
  let [start, end] = [0, content.length];
  for (;;) {
    const lines = content.subarray(start, end - 1);
    const middle = lines.length >> 1;
    const after = lines.indexOf(lineFeed, middle);
    const cut = start + 1 + (after === -1 ? lines.lastIndexOf(lineFeed, middle) : after);
    if (cut === start) break;
    if (isUtf8(content.subarray(start, cut))) start = cut;
    else end = cut;
  }
  let line = 1;
  for (let at = 0; at < start; at++) if (content[at] === lineFeed) line++;
  return line;
}
