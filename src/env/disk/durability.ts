/** Set on macOS, where only `F_FULLFSYNC` flushes the disk's cache, and Bun's `fsync` does not ask for it. */
export const durabilityWarning: string | undefined =
  process.platform === "darwin"
    ? "Syncs are not durable on macOS: a power failure can lose acknowledged writes and corrupt the data directory; " +
      "run production servers on Linux"
    : undefined;
