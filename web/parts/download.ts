/** The browser needs the blob until it has begun to save the file. */
const keepMs = 60_000;

/** Saves content as a file. The type keeps the browser from showing the content as a page. */
export function download(name: string, content: BlobPart): void {
  const href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), keepMs);
}
