import { useEffect, useState } from "preact/hooks";
import { Button } from "./controls.tsx";

const outcomeShownMs = 2_000;

/** Copies `text` without putting it into the document. */
async function copy(text: string): Promise<void> {
  if (navigator.clipboard) return navigator.clipboard.writeText(text);
  // A page without TLS has no Clipboard API, except on localhost.
  const fill = (event: ClipboardEvent): void => {
    event.clipboardData?.setData("text/plain", text);
    event.preventDefault();
  };
  document.addEventListener("copy", fill);
  const isCopied = document.execCommand("copy");
  document.removeEventListener("copy", fill);
  if (!isCopied) throw new Error("The browser has refused to copy.");
}

export function CopyButton({ text }: { text: string }) {
  const [outcome, setOutcome] = useState<string>();
  useEffect(() => {
    if (outcome === undefined) return undefined;
    const timer = setTimeout(() => setOutcome(undefined), outcomeShownMs);
    return () => clearTimeout(timer);
  }, [outcome]);
  const onClick = () =>
    copy(text).then(
      () => setOutcome("Copied"),
      () => setOutcome("The browser refused to copy"),
    );
  return (
    <Button class="quiet" aria-live="polite" onClick={onClick}>
      {outcome ?? "Copy"}
    </Button>
  );
}
