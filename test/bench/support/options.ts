/** The options of the benchmarks are environment variables, as in `make bench NAME=peers ROUNDS=1 ONLY=kvraft,etcd`. */

export function numbersOption(name: string, usual: readonly number[]): readonly number[] {
  const numbers = process.env[name]?.split(",").map(Number) ?? usual;
  return numbers.every((number) => number > 0) ? numbers : refuse(name, "numbers above 0");
}

export function numberOption(name: string, usual: number): number {
  return numbersOption(name, [usual])[0]!;
}

/** Returns the names in the variable, by default all of `known`. */
export function namesOption<Name extends string>(name: string, known: readonly Name[]): readonly Name[] {
  const find = (given: string) => known.find((each) => each === given) ?? refuse(name, `some of ${known}`);
  return process.env[name]?.split(",").map(find) ?? known;
}

function refuse(name: string, wanted: string): never {
  console.error(`Cannot use ${name}=${process.env[name]}: wanted ${wanted}`);
  process.exit(2);
}
