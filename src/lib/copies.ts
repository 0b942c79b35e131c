/**
 * Makes `instanceof owner` accept the objects of the same class from another copy of the package. A bundler such as that of
 * Next.js, or a mix of `import` and `require`, loads the package twice.
 *
 * The copies may be of different releases. So a class needs a new `name` when the fields that other code reads change.
 */
export function recognizeCopies(owner: { readonly prototype: object }, name: string): void {
  const brand = Symbol.for(`kvraft.${name}`);
  Object.defineProperty(owner.prototype, brand, { value: true });
  Object.defineProperty(owner, Symbol.hasInstance, {
    value(this: unknown, given: unknown): boolean {
      // Subclasses inherit this method.
      if (this !== owner) return Function.prototype[Symbol.hasInstance].call(this, given);
      return typeof given === "object" && given !== null && brand in given;
    },
  });
}
