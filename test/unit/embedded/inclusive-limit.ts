/** A deliberate fault: a range with `lt` includes its limit. */
export const inclusiveLimit = {
  file: "src/embedded/range-cursor.ts",
  from: "?? copyOf(lt)",
  to: "?? successorOf(lt)",
};
