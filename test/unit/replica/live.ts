/** Returns `fixed` with a getter for each of the functions, to stand in for a part whose state the test changes. */
export function live(getters, fixed = {}) {
  for (const [name, get] of Object.entries(getters)) Object.defineProperty(fixed, name, { get });
  return fixed;
}
