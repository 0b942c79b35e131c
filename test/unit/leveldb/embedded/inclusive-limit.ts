/** A deliberate fault: a range with `lt` includes its limit. */
export const inclusiveLimit = {
  file: "src/leveldb/embedded/range-cursor.ts",
  from: "?? copyOf(lt)",
  to: "?? successorOf(lt)",
};
