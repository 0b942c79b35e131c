import { type ComponentChildren, type ComponentProps, createContext } from "preact";
import { useContext, useLayoutEffect, useRef, useState } from "preact/hooks";
import { Answer, type Parent } from "./layout.tsx";
import { reloadAll } from "./use-load.ts";

/** Whether the server takes writes over HTTP. The server enforces this; the page only disables its buttons. */
export const MayWrite = createContext(false);

type ButtonProps = ComponentProps<"button"> & { readonly shortcut?: string; readonly writes?: boolean };

export function Button({ shortcut, writes, children, ...rest }: ButtonProps) {
  const mayWrite = useContext(MayWrite);
  return (
    <button type="button" aria-keyshortcuts={shortcut} disabled={writes && !mayWrite} {...rest}>
      {children}
    </button>
  );
}

export function Field({ label, ...rest }: ComponentProps<"input"> & { label: string }) {
  return (
    <label>
      {label}
      <input autocomplete="off" autocapitalize="off" spellcheck={false} {...rest} />
    </label>
  );
}

export function Select({
  label,
  name,
  options,
}: {
  label: string;
  name: string;
  options: readonly string[];
}) {
  return (
    <label>
      {label}
      <select name={name} required>
        {options.map((option) => (
          <option key={option}>{option}</option>
        ))}
      </select>
    </label>
  );
}

export function Choice<Option extends string>(props: {
  label: string;
  options: readonly Option[];
  chosen: Option;
  choose: (option: Option) => void;
}) {
  return (
    <fieldset class="choice" aria-label={props.label}>
      {props.options.map((option) => (
        <Button key={option} aria-pressed={option === props.chosen} onClick={() => props.choose(option)}>
          {option}
        </Button>
      ))}
    </fieldset>
  );
}

/** Runs one action at a time, keeps its error, and then reloads the page's data. */
export function useAction() {
  const [state, setState] = useState<{ isBusy?: true; error?: Error }>({});
  const run = (action: () => Promise<unknown>) => {
    if (state.isBusy) return;
    setState({ isBusy: true });
    void action()
      .then(
        () => setState({}),
        (error) => setState({ error }),
      )
      .then(reloadAll);
  };
  return { isBusy: state.isBusy, error: state.error, run };
}

export type Submit = (field: (name: string) => string) => Promise<unknown>;

interface FormProps extends Parent {
  readonly verb: string;
  readonly submit: Submit;
  readonly cancel?: () => void;
  /** Buttons in place of the usual ones. The form cannot be sent while it has them, also not by a key. */
  readonly choices?: ComponentChildren;
}

export function Form({ verb, submit, cancel, choices, children }: FormProps) {
  const { run, error, isBusy } = useAction();
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        if (choices) return;
        const fields = new FormData(event.currentTarget);
        run(() => submit((name) => String(fields.get(name) ?? "")));
      }}
      onKeyDown={(event) => {
        // A held key must not send the form again: that would confirm a warning or a preview unseen.
        if (event.key === "Enter" && event.repeat) return event.preventDefault();
        if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey)) return;
        event.preventDefault();
        event.currentTarget.requestSubmit();
      }}
    >
      {children}
      <Answer text={error?.message} />
      {choices ? (
        <div key="choices" class="buttons choices">
          {choices}
        </div>
      ) : (
        <div class="buttons">
          {cancel && <Button onClick={cancel}>Cancel</Button>}
          <Button type="submit" class="primary" aria-busy={isBusy}>
            {verb}
          </Button>
        </div>
      )}
    </form>
  );
}

/** A modal dialog. The browser keeps the focus inside, closes it on Escape, and then gives the focus back. */
export function Dialog({ title, close, children }: Parent & { title: string; close: () => void }) {
  const element = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = element.current!;
    dialog.showModal();
    return () => dialog.close();
  }, []);
  return (
    <dialog ref={element} aria-label={title} onCancel={close}>
      <h2>{title}</h2>
      {children}
    </dialog>
  );
}

/** A button for a change. It opens a dialog with the fields of the change, or with a warning. */
export function ChangeButton({
  label,
  title,
  verb = label,
  submit,
  children,
  ...rest
}: ButtonProps & { label: string; title: string; verb?: string; submit: Submit }) {
  const [isOpen, setOpen] = useState(false);
  const close = () => setOpen(false);
  return (
    <>
      <Button writes aria-label={title} onClick={() => setOpen(true)} {...rest}>
        {label}
      </Button>
      {isOpen && (
        <Dialog title={title} close={close}>
          <Form verb={verb} cancel={close} submit={(field) => submit(field).then(close)}>
            {children}
          </Form>
        </Dialog>
      )}
    </>
  );
}

interface SearchProps {
  readonly prefix: string;
  readonly change: (prefix: string) => void;
  readonly label?: string;
  readonly placeholder?: string;
}

export function PrefixSearch({
  prefix,
  change,
  label = "Prefix",
  placeholder = "Keys that start with…",
}: SearchProps) {
  const field = useRef<HTMLInputElement>(null);
  // The prefix arrives late, through the address. It must not replace what the user has typed since then.
  useLayoutEffect(() => {
    if (document.activeElement !== field.current) field.current!.value = prefix;
  }, [prefix]);
  return (
    <input
      ref={field}
      type="search"
      class="code"
      aria-label={label}
      aria-keyshortcuts="/"
      placeholder={placeholder}
      autocapitalize="off"
      spellcheck={false}
      onInput={(event) => change(event.currentTarget.value)}
    />
  );
}
