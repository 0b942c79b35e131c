/** The channels `kvraft:call` and `kvraft:connection` of `node:diagnostics_channel`. */
import { nodeDiagnostics } from "../env/node-modules.ts";
import { fromUtf8, isBytes } from "../lib/bytes.ts";
import { encodeKey } from "./arguments/array-key.ts";
import { KVError } from "./kv-error.ts";

/** The context of the tracing channel `kvraft:call`. It never has a value or a password. */
export interface TracedCall {
  /** The method, such as `put` or `users.add`. */
  readonly name: string;
  /** For a call of one key or lock: that key as text, with the prefix of its namespace or collection. */
  readonly key: string | undefined;
  /** Why the call has failed. An error whose message could show a value is replaced. */
  readonly error?: Error;
}

/** A message of the channel `kvraft:connection`. `leader` says that another server than before answers as the leader. */
export interface ConnectionEvent {
  readonly type: "connected" | "disconnected" | "leader";
  readonly address: string;
  /** Only with `disconnected`. */
  readonly reason?: string;
}

type Diagnostics = ReturnType<typeof nodeDiagnostics>;

let calls: ReturnType<Diagnostics["tracingChannel"]> | undefined;
let connections: ReturnType<Diagnostics["channel"]> | undefined;

/** Until this is called, nothing is published. The command never calls it, because Bun takes 10 ms to load the module. */
export function openChannels(): void {
  calls ??= nodeDiagnostics().tracingChannel("kvraft:call");
  connections ??= nodeDiagnostics().channel("kvraft:connection");
}

export function publishConnection(event: ConnectionEvent): void {
  connections?.publish(event);
}

function isTraced(): boolean {
  return calls?.hasSubscribers === true;
}

/** Runs a call, and publishes its start and its end. */
export function traced<T>(name: string, key: unknown, run: () => Promise<T>): Promise<T> {
  return isTraced() ? trace(name, key, run) : run();
}

async function trace<T>(name: string, key: unknown, run: () => Promise<T>): Promise<T> {
  const context: TracedCall = {
    name,
    key: textOf(key),
  };
  // `tracePromise` publishes the result and the error of its function, so the real ones go past it.
  let call!: Promise<T>;
  const silent = async (): Promise<void> => {
    try {
      call = run();
      await call;
    } catch (error) {
      call ??= Promise.reject(error);
      throw withoutValues(name, error);
    }
  };
  await calls!.tracePromise(silent, context).catch(() => {});
  return call;
}

function textOf(key: unknown): string | undefined {
  if (!Array.isArray(key)) return typeof key === "string" ? key : isBytes(key) ? fromUtf8(key) : undefined;
  try {
    return encodeKey(key);
  } catch {
    // The call itself reports that.
    return undefined;
  }
}

function withoutValues(name: string, error: unknown): Error {
  if (!(error instanceof KVError))
    return new Error(`The call ${name} has an invalid argument, or its function has thrown`);
  if (error.code !== "NotJson" && error.code !== "NotValid") return error;
  return new KVError(error.outcome, error.code, `The call ${name} has met an invalid value`);
}

type Method = (this: unknown, ...given: unknown[]) => Promise<unknown>;

/** Traces the methods `names` of a class. `firstArgument` says whether they take a key first. */
export function traceMethods<Name extends string>(
  owner: { readonly prototype: Record<NoInfer<Name>, (...given: never[]) => Promise<unknown>> },
  prefix: string,
  names: readonly Name[],
  firstArgument?: "key",
): void {
  const methods = owner.prototype as Record<Name, Method>;
  const hasKey = firstArgument === "key";
  for (const own of names) {
    const method = methods[own];
    const name = prefix + own.replace("modifyBytes", "modify");
    // No call has more than four arguments. Naming them saves an array for each call.
    methods[own] = function (a, b, c, d) {
      if (!isTraced()) return method.call(this, a, b, c, d);
      return traceMethod(name, hasKey, method, this, [a, b, c, d]);
    };
    Object.defineProperty(methods[own], "name", { value: own });
  }
}

/** A function of its own, because a closure would make each call allocate its variables, also an untraced one. */
function traceMethod(
  name: string,
  hasKey: boolean,
  method: Method,
  self: unknown,
  given: unknown[],
): Promise<unknown> {
  return trace(name, hasKey ? given[0] : undefined, () => method.apply(self, given));
}
