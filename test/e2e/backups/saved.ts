import { until } from "../../support/wait.ts";

/** Waits until the continuous backup has a revision. */
export function awaitSaved(client, revision) {
  let backups = [];
  const isSaved = async () => {
    backups = (await client.status()).map(({ backup }) => backup);
    return backups.some((backup) => backup?.savedRevision >= revision);
  };
  return until(`revision ${revision} is saved`, isSaved, 60_000, () => JSON.stringify(backups));
}
