import type { Clock } from "../env/clock.ts";
import { shown } from "./arguments/given-options.ts";

/** An error of the program's listener becomes an uncaught exception, as with an EventTarget, and the caller goes on. */
export function notify<Argument>(
  clock: Clock,
  listener: (argument: Argument) => void,
  argument: Argument,
): void {
  try {
    listener(argument);
  } catch (error) {
    clock.soon(() => {
      throw error;
    });
  }
}

/** Throws TypeError now for a listener that would otherwise fail only when it is first called. */
export function checkListener(name: string, given: unknown): void {
  if (typeof given !== "function")
    throw new TypeError(`Cannot use ${shown(given)} as ${name}: wanted a function`);
}
