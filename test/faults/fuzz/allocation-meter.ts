/**
 * Runs `run`, and returns the bytes of every `new Uint8Array(length)`, `new Uint32Array(length)` and `new Array(length)`
 * in it, also of arrays that are garbage at once. The size of the heap would not show these, because it changes only
 * when the garbage collector runs.
 */
export function allocatedBytesOf(run: () => void): number {
  const { Uint8Array: realBytes, Uint32Array: realWords, Array: realArray } = globalThis;
  counted = 0;
  globalThis.Uint8Array = countingBytes;
  globalThis.Uint32Array = countingWords;
  globalThis.Array = countingArray;
  try {
    run();
  } finally {
    globalThis.Uint8Array = realBytes;
    globalThis.Uint32Array = realWords;
    globalThis.Array = realArray;
  }
  return counted;
}

let counted = 0;

const countingBytes = counting(globalThis.Uint8Array, 1);
const countingWords = counting(globalThis.Uint32Array, 4);
const countingArray = counting(globalThis.Array, 8);

/** Also counts `Array(length)` without `new`, because the transpiler writes it in this way. */
function counting<Made extends Uint8ArrayConstructor | Uint32ArrayConstructor | ArrayConstructor>(
  made: Made,
  elementBytes: number,
): Made {
  const construct = (target: Made, given: unknown[]): object => {
    const [length] = given;
    if (typeof length === "number") counted += length * elementBytes;
    return Reflect.construct(target, given);
  };
  return new Proxy(made, { construct, apply: (target, _, given) => construct(target, given) });
}
