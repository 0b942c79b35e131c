// On runtimes other than Bun, this file replaces the entry points that need bun:sqlite (see `exports` in package.json).
// Importing it throws an error that says Bun is required. The dummy exports let the import reach that error. Without them it
// would fail earlier, with a "missing export" error.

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
