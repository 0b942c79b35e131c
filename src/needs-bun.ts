// Runtimes other than Bun load this file in place of the entry points that need bun:sqlite (see `exports` in package.json).
// It exports the same names as they do. Otherwise an import would fail before the helpful error below is thrown.

const missing = undefined;

export {
  missing as KvraftError,
  missing as KvraftLevel,
  missing as LevelDB,
  missing as startKVServer,
  missing as WriteBatch,
};

throw new Error(
  "Cannot load this part of kvraft: kvraft/leveldb, kvraft/level and kvraft/server need Bun; run the program with bun, " +
    "or use a cluster through kvraft or kvraft/cluster-level",
);
