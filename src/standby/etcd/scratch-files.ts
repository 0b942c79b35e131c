/** Files for data of etcd that does not fit into memory. */
import type { DiskFile } from "../../env/disk/disk.ts";
import type { Env } from "../../env/env.ts";

export interface ScratchPlace {
  readonly env: Pick<Env, "clock" | "disk" | "random32" | "grpc" | "freeDiskBytes" | "collectAll">;
  readonly directory: string;
}

/** Opens a scratch file and unlinks it at once, so that the secrets in the file do not outlive a crash. */
export function openScratchFile({ env, directory }: ScratchPlace): DiskFile {
  const path = `${directory}/scratch-etcd-${env.random32().toString(16)}`;
  const file = env.disk.open(path, "create");
  try {
    env.disk.remove(path);
    return file;
  } catch (error) {
    file.close();
    throw error;
  }
}

export function freeScratchBytes({ env, directory }: ScratchPlace): number {
  return env.freeDiskBytes?.(directory) ?? Number.POSITIVE_INFINITY;
}
