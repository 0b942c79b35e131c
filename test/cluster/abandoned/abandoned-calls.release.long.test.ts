import { expect, test } from "bun:test";
import { repetitions } from "../../support/repetitions.ts";
import { otherMethods, uses } from "./calls.ts";
import { Trials } from "./trials.ts";

// Goal: whenever a program aborts a call, meets its timeout, leaves its loop or closes the client, the call settles, and
// nothing else happens: no unhandled rejection, no timer or socket that stays, and no leaked watch, lease or snapshot.
// Method: a first run counts the steps of a call. Then clients abandon it in each way, at each step, with sound, silent and
// failing servers. The seed chooses the details, such as the microtask and how long the fault has lasted.

const seeds = process.env["SEED"]
  ? [Number(process.env["SEED"])]
  : Array.from({ length: repetitions(1, 10) }, (_, at) => at + 1);

for (const seed of seeds)
  test.each(Object.keys(uses))(`%s can be abandoned at any moment (SEED=${seed})`, async (name) => {
    const trials = await Trials.start(seed, uses[name]);
    expect(await trials.problems()).toEqual([]);
  });

/** Returns the names of an object's methods, each with the classes that have it, from the object's own to its base. */
function methodsOf(object): [string, string[]][] {
  const [classes, methods] = [[], []];
  for (let at = Object.getPrototypeOf(object); at !== null; at = Object.getPrototypeOf(at)) {
    if (!Object.hasOwn(at, "constructor")) continue;
    if (typeof at.constructor !== "function" || `${at.constructor}`.includes("[native code]")) break;
    classes.push(at.constructor.name);
    for (const key of Reflect.ownKeys(at))
      if (key !== "constructor" && typeof Object.getOwnPropertyDescriptor(at, key).value === "function")
        methods.push([typeof key === "string" ? key : key.description, [...classes]]);
  }
  return methods;
}

test("the table has each method of the client, of its parts, and of all that their calls return", async () => {
  const known = new Set([
    ...Object.keys(uses).map((name) => name.split(" ")[0]),
    ...Object.entries(otherMethods).flatMap(([owner, names]) =>
      names.split(" ").map((name) => `${owner}.${name}`),
    ),
  ]);
  const missing = new Set();
  for (const object of await Trials.objectsOf(Object.values(uses)))
    for (const [name, classes] of methodsOf(object))
      if (name !== "nodejs.util.inspect.custom" && !classes.some((owner) => known.has(`${owner}.${name}`)))
        missing.add(`${classes[0]}.${name}`);
  expect([...missing]).toEqual([]);
});
