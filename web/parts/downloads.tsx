/** A download belongs to no page, so its progress and its failure stay in sight wherever the user goes. */
import { useState } from "preact/hooks";
import { Button } from "./controls.tsx";
import { download } from "./download.ts";
import { useWindowEvent } from "./route.ts";

export type FetchFile = (
  signal: AbortSignal,
  report: (progress: string) => void,
) => Promise<{ readonly name: string; readonly content: Blob }>;

interface Download {
  readonly stop: AbortController;
  text: string;
  hasFailed: boolean;
}

const downloads = new Map<string, Download>();

const redraw = (): void => void dispatchEvent(new Event("downloads"));

function end(title: string): void {
  downloads.get(title)?.stop.abort();
  downloads.delete(title);
  redraw();
}

export function cancelDownloads(): void {
  for (const title of downloads.keys()) end(title);
}

/** Saves the file when all of it has arrived. Does nothing while a download with this title is running. */
export async function startDownload(title: string, fetchFile: FetchFile): Promise<void> {
  if (downloads.get(title)?.hasFailed === false) return;
  const own: Download = { stop: new AbortController(), text: "", hasFailed: false };
  const report = (text: string): void => {
    if (text === own.text) return;
    own.text = text;
    redraw();
  };
  downloads.set(title, own);
  report("Waiting for the server…");
  try {
    const { name, content } = await fetchFile(own.stop.signal, report);
    if (own.stop.signal.aborted) return;
    download(name, content);
    end(title);
  } catch (error) {
    own.hasFailed = true;
    report(`${(error as Error).message.replace(/\.?$/, ".")} No file was saved.`);
  }
}

export function Downloads() {
  const [, setDrawn] = useState({});
  useWindowEvent("downloads", () => setDrawn({}));
  if (downloads.size === 0) return null;
  return (
    <div class="downloads">
      {[...downloads].map(([title, { text, hasFailed }]) => (
        <div key={`${hasFailed} ${title}`} class="dismissible">
          <p class={`note ${hasFailed ? "bad" : "plain"}`} role={hasFailed ? "alert" : undefined}>
            {title}: {text}
          </p>
          <Button onClick={() => end(title)}>{hasFailed ? "Dismiss" : "Cancel"}</Button>
        </div>
      ))}
    </div>
  );
}
