import { useMemo, useState } from "preact/hooks";
import { fieldTreeText } from "../../src/protocols/json/kubernetes/field-tree.ts";
import { isKubernetesSecret, kubernetesTreeOf } from "../../src/protocols/json/kubernetes/stored-object.ts";
import { type Bytes, hexDump, indentedJson, plainTextOf } from "../byte-text.ts";
import { Button, Choice } from "../parts/controls.tsx";
import { download } from "../parts/download.ts";
import { size } from "../quantities.ts";

/** The layout of more text would make the page slow. */
const shownBytesMax = 64 * 1024;

/** Returns the value in each form that fits it, and the best of these forms. */
function formsOf(value: Bytes, showsSecrets: boolean): { forms: Record<string, string>; best: string } {
  const tree = kubernetesTreeOf(value, showsSecrets);
  if (tree === undefined) return plainFormsOf(value);
  const text = fieldTreeText(tree);
  const shown =
    text.length > shownBytesMax
      ? `${text.slice(0, shownBytesMax)}\n… kvraft get --decode shows the rest`
      : text;
  const others = isKubernetesSecret(value) && !showsSecrets ? {} : plainFormsOf(value).forms;
  return { forms: { Kubernetes: shown, ...others }, best: "Kubernetes" };
}

function plainFormsOf(value: Bytes) {
  const start = value.slice(0, shownBytesMax);
  // With `stream`, the decoder holds back a character that the cut has split.
  const text = new TextDecoder().decode(start, { stream: start.length < value.length });
  const json = indentedJson(text);
  const forms: Record<string, string> = { Text: text, ...(json && { JSON: json }), Hex: hexDump(start) };
  if (json?.includes("\n")) return { forms, best: "JSON" };
  return { forms, best: plainTextOf(value) === undefined ? "Hex" : "Text" };
}

export function ValueView({ value, revealed }: { value: Bytes; revealed?: (showsSecrets: boolean) => void }) {
  // Another value is hidden again.
  const [asked, ask] = useState<Bytes>();
  const showsSecrets = asked === value;
  const toggle = () => {
    ask(showsSecrets ? undefined : value);
    revealed?.(!showsSecrets);
  };
  const { forms, best } = useMemo(() => formsOf(value, showsSecrets), [value, showsSecrets]);
  const [chosen, choose] = useState("");
  const form = chosen in forms ? chosen : best;
  return (
    <div class="value">
      <div class="head">
        <Choice label="View" options={Object.keys(forms)} chosen={form} choose={choose} />
        <small>
          {form !== "Kubernetes" && value.length > shownBytesMax && `first ${size(shownBytesMax)} of `}
          {size(value.length)}
        </small>
        {isKubernetesSecret(value) && (
          <Button class="quiet" onClick={toggle}>
            {showsSecrets ? "Hide secret" : "Show secret"}
          </Button>
        )}
        <Button class="quiet" onClick={() => download("value.bin", value)}>
          Download
        </Button>
      </div>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the value. */}
      <pre tabIndex={0} class={form.toLowerCase()}>
        {forms[form]}
      </pre>
    </div>
  );
}
