/**
 * Replaces a method of a class by `wrapper`, whose first argument is the original. Throws if the class has no such method,
 * because a hook on a renamed method would silently check nothing. Disposing the result puts the original back.
 */
export function wrap({ prototype, name: className }, name: string, wrapper): Disposable {
  const original = prototype[name];
  if (typeof original !== "function")
    throw new Error(`Cannot wrap ${className}.${name}: there is no such method`);
  prototype[name] = function (...given) {
    return wrapper.call(this, original, ...given);
  };
  return {
    [Symbol.dispose]: () => {
      prototype[name] = original;
    },
  };
}
