/** Compares two versions by their numbers. */
export function compareVersions(a: string, b: string): number {
  const [first, second] = [a, b].map((version) =>
    version.split(".").map((part) => Number.parseInt(part, 10) || 0),
  );
  return (
    [0, 1, 2].map((at) => (first![at] ?? 0) - (second![at] ?? 0)).find((difference) => difference !== 0) ?? 0
  );
}
