/** Compares the published type declarations of two releases. */
import { cpSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { installOnce, runInstaller } from "../../../support/processes/install.ts";
import { temporaryDirectory } from "../../../support/processes/processes.ts";
import { root } from "../../page-shell.ts";
import { commitOf } from "../release-programs.ts";

// The project's TypeScript 7 lacks the compiler API of version 5.
const compiler = await installOnce("npm-typescript-5.9.3", (directory) =>
  runInstaller("npm", "install", "--no-audit", "--no-fund", "--prefix", directory, "typescript@5.9.3"),
);
const ts = require(join(compiler, "node_modules/typescript"));

/** Returns a directory with the release's package.json and declarations, and today's dependencies. */
export async function packageOf(version: string): Promise<string> {
  const commit = commitOf(version);
  const directory = temporaryDirectory();
  symlinkSync(join(root, "node_modules"), join(directory, "node_modules"));
  const cached = await installOnce(`declarations-${commit}`, async (cache) => {
    await runInstaller(
      "git",
      "-C",
      root,
      "archive",
      "--output",
      `${directory}/tar`,
      commit,
      ":!test",
      ":!docs",
    );
    await runInstaller("tar", "-C", directory, "-xf", `${directory}/tar`);
    const flags = [
      "-p",
      `${directory}/tsconfig.library.json`,
      "--emitDeclarationOnly",
      "--outDir",
      `${cache}/dist/library`,
    ];
    await runInstaller(process.execPath, join(root, "node_modules/typescript/bin/tsc"), ...flags);
    cpSync(`${directory}/package.json`, `${cache}/package.json`);
  });
  cpSync(cached, directory, { recursive: true });
  return directory;
}

/** Returns what the package in `newDirectory` has removed or changed, and the number of compared exports. */
export function comparePackages(oldDirectory: string, newDirectory: string) {
  const [oldEntries, newEntries] = [oldDirectory, newDirectory].map(entriesOf);
  const options = { strict: true, module: ts.ModuleKind.NodeNext, lib: ["lib.esnext.d.ts"], types: [] };
  const program = ts.createProgram([...oldEntries.values(), ...newEntries.values()], options);
  const comparison = new Comparison(program.getTypeChecker());
  const breaks = [];
  let exportCount = 0;
  for (const [entry, file] of oldEntries) {
    const current = newEntries.has(entry) ? exportsOf(program, newEntries.get(entry)) : new Map();
    for (const [name, type] of exportsOf(program, file)) {
      exportCount++;
      breaks.push(...comparison.breaks(type, current.get(name), `${entry}: ${name}`, false));
    }
  }
  return { breaks: [...new Set(breaks)], exportCount };
}

function entriesOf(directory: string): Map<string, string> {
  const entries = Object.entries(require(join(directory, "package.json")).exports).filter(
    ([, { types }]) => types,
  );
  return new Map(entries.map(([name, { types }]) => [join("kvraft", name), join(directory, types)]));
}

/** A class that is exported only as a type is no property of its module, so its constructor is not compared. */
function exportsOf(program, file: string) {
  const checker = program.getTypeChecker();
  const module = checker.getSymbolAtLocation(program.getSourceFile(file));
  const values = checker.getTypeOfSymbol(module).getProperties();
  const exported = new Map(values.map((value) => [value.name, checker.getTypeOfSymbol(value)]));
  for (const symbol of checker.getExportsOfModule(module)) {
    const target = symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
    if (target.flags & ts.SymbolFlags.Type)
      exported.set(`type ${symbol.name}`, checker.getDeclaredTypeOfSymbol(target));
  }
  return exported;
}

const isObject = (type) => type.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection);
const isOptional = (member) => member.flags & ts.SymbolFlags.Optional;
const casesOf = (type) => (type.isUnion() ? type.types : [type]);
const mayBeAbsent = (type) => casesOf(type).some(({ flags }) => flags & ts.TypeFlags.Nullable);
const isPrivate = (node) => ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Private;

function membersOf(type) {
  const members = type
    .getProperties()
    .filter(({ name, declarations }) => !name.startsWith("#") && !declarations?.some(isPrivate));
  // The name of a member such as [Symbol.dispose] ends with an id of the compiler.
  return new Map(members.map((member) => [member.name.replace(/@\d+$/, ""), member]));
}

/**
 * Assignability would be too strict: a result may gain cases, such as error codes, and two classes with private fields are
 * never assignable. `isInput` says that the application supplies the value.
 */
class Comparison {
  readonly #checker;
  readonly #results = new Map<string, string[]>();

  constructor(checker) {
    this.#checker = checker;
  }

  breaks(old, current, path: string, isInput: boolean): string[] {
    if (current === undefined) return [`${path} is removed`];
    if (old === current) return [];
    const key = `${old.id} ${current.id} ${isInput}`;
    if (!this.#results.has(key)) {
      // This entry ends the recursion of a type that contains itself.
      this.#results.set(key, []);
      this.#results.set(key, [...new Set(this.#compare(old, current, path, isInput))]);
    }
    return this.#results.get(key);
  }

  #compare(old, current, path, isInput) {
    if (old.isUnion() || current.isUnion()) return this.#compareCases(old, current, path, isInput);
    if (!isObject(old) || !isObject(current)) {
      const isGeneric = old.flags & current.flags & ts.TypeFlags.Instantiable;
      const [before, after] = [old, current].map((type) => this.#checker.typeToString(type));
      return isGeneric || before === after ? [] : [`${path} is no longer ${before}`];
    }
    // The members of a generic type can instantiate it without end, so compare its declaration and its arguments.
    if (old.objectFlags & current.objectFlags & ts.ObjectFlags.Reference && old.target !== old) {
      const [before, after] = [old, current].map((type) => [
        type.target,
        ...this.#checker.getTypeArguments(type),
      ]);
      return before.flatMap((type, index) => this.breaks(type, after[index], path, isInput));
    }
    return [
      ...this.#compareMembers(old, current, path, isInput),
      ...this.#compareCalls(old, current, path, isInput),
    ];
  }

  *#compareCases(old, current, path, isInput) {
    if (!isInput && mayBeAbsent(current) && !mayBeAbsent(old)) yield `${path} may now be absent`;
    for (const type of casesOf(old)) {
      if (casesOf(current).includes(type)) continue;
      const candidates = casesOf(current).filter(
        ({ flags, symbol }) => flags === type.flags && symbol?.name === type.symbol?.name,
      );
      const others = candidates.length > 0 ? candidates : casesOf(current);
      yield* fewest(others.map((other) => this.breaks(type, other, path, isInput)));
    }
  }

  *#compareMembers(old, current, path, isInput) {
    const [before, after] = [old, current].map(membersOf);
    // Applications get the instances of a class from the library, also those that they pass back.
    const isSupplied = isInput && !old.isClass();
    for (const [name, member] of before)
      yield* this.breaks(this.#typeOf(member), this.#typeOf(after.get(name)), `${path}.${name}`, isSupplied);
    for (const [name, member] of after)
      if (isSupplied && !before.has(name) && !isOptional(member)) yield `${path}.${name} is now required`;
  }

  *#compareCalls(old, current, path, isInput) {
    for (const kind of [ts.SignatureKind.Call, ts.SignatureKind.Construct]) {
      const [before, after] = [old, current].map((type) => this.#checker.getSignaturesOfType(type, kind));
      for (const call of before) {
        const overloads = after.map((other) => [...this.#compareCall(call, other, path, isInput)]);
        yield* fewest(overloads) ?? [`${path}() is removed`];
      }
    }
  }

  *#compareCall(old, current, path, isInput) {
    if (!isInput && current.minArgumentCount > old.minArgumentCount) yield `${path}() needs more arguments`;
    for (const [index, parameter] of old.parameters.entries())
      yield* this.breaks(
        this.#typeOf(parameter),
        this.#typeOf(current.parameters[index]),
        `${path}(${parameter.name})`,
        !isInput,
      );
    yield* this.breaks(old.getReturnType(), current.getReturnType(), `${path}()`, isInput);
  }

  #typeOf(symbol) {
    return symbol && this.#checker.getTypeOfSymbol(symbol);
  }
}

const fewest = (lists: string[][]) => lists.toSorted((a, b) => a.length - b.length)[0];
