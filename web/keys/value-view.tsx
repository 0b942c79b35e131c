import { useMemo, useState } from "preact/hooks";
import { fieldTreeText } from "../../src/protocols/json/kubernetes/field-tree.ts";
import { isKubernetesSecret, kubernetesTreeOf } from "../../src/protocols/json/kubernetes/stored-object.ts";
import { type Bytes, hexDump, indentedJson, plainTextOf, textOf } from "../byte-text.ts";
import { Button, Choice } from "../parts/controls.tsx";
import { CopyButton } from "../parts/copy-button.tsx";
import { download } from "../parts/download.ts";
import { Mask, useHidesValues } from "../parts/hidden-values.tsx";
import type { Parent } from "../parts/layout.tsx";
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

interface NamedValue {
  /** The key. */
  readonly name: string;
  readonly value: Bytes;
}

/** Names the file after the last part of the key. */
function fileNameOf(key: string, isText: boolean): string {
  const part = key.split("/").findLast(Boolean) ?? "";
  const name =
    part
      .replace(/[^\p{L}\p{N}._-]+/gu, "-")
      .slice(-100)
      .replace(/^[.-]+|[.-]+$/g, "") || "value";
  return /\.\w+$/.test(name) ? name : `${name}.${isText ? "txt" : "bin"}`;
}

/** The clipboard takes only text, and would end it at a zero byte. */
function Exports({ name, value }: NamedValue) {
  const text = useMemo(() => (value.includes(0) ? undefined : textOf(value)), [value]);
  return (
    <>
      {text !== undefined && <CopyButton text={text} />}
      <Button class="quiet" onClick={() => download(fileNameOf(name, text !== undefined), value)}>
        Download
      </Button>
    </>
  );
}

/** The value of an opened key. While values are hidden, it is masked until the user asks for it. */
export function KeyValue(props: NamedValue) {
  return useHidesValues() ? <MaskedValue {...props} /> : <ValueView {...props} />;
}

function MaskedValue(props: NamedValue) {
  const [isShown, setShown] = useState(false);
  return (
    <ValueView {...props} isMasked={!isShown}>
      <Button class="quiet" onClick={() => setShown(!isShown)}>
        {isShown ? "Hide value" : "Show value"}
      </Button>
    </ValueView>
  );
}

interface ValueProps extends Parent, NamedValue {
  readonly isMasked?: boolean;
  readonly revealed?: (showsSecrets: boolean) => void;
}

/** The children are further buttons. */
export function ValueView({ name, value, isMasked, revealed, children }: ValueProps) {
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
        {isMasked ? (
          <small>The value is hidden.</small>
        ) : (
          <>
            <Choice label="View" options={Object.keys(forms)} chosen={form} choose={choose} />
            <small>
              {form !== "Kubernetes" && value.length > shownBytesMax && `first ${size(shownBytesMax)} of `}
              {size(value.length)}
            </small>
          </>
        )}
        {!isMasked && isKubernetesSecret(value) && (
          <Button class="quiet" onClick={toggle}>
            {showsSecrets ? "Hide secret" : "Show secret"}
          </Button>
        )}
        {children}
        <Exports name={name} value={value} />
      </div>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the value. */}
      <pre tabIndex={0} class={form.toLowerCase()}>
        {isMasked ? <Mask /> : forms[form]}
      </pre>
    </div>
  );
}
