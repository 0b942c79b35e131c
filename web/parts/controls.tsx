import { type ComponentChildren, type ComponentProps, createContext } from "preact";
import { useContext, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Caller } from "../write.ts";
import { Answer, HoldRows, type Parent } from "./layout.tsx";
import { routeNow, useWindowEvent } from "./route.ts";
import { type Action, toneOf, useAction, useIsMounted } from "./use-action.ts";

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

/** Nothing is preselected, so the user must choose. */
export function Select({
  label,
  name,
  options,
  choose,
}: {
  label: string;
  name: string;
  options: readonly string[];
  choose: (option: string) => void;
}) {
  return (
    <label>
      {label}
      <select name={name} required onChange={(event) => choose(event.currentTarget.value)}>
        {["", ...options].map((option) => (
          // A browser collapses the ordinary spaces in the text of an option.
          <option key={option} value={option}>
            {option.replaceAll(" ", "\u00a0")}
          </option>
        ))}
      </select>
    </label>
  );
}

export function Choice<Option extends string>(props: {
  label: string;
  options: readonly Option[];
  chosen: Option | undefined;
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

/** Shows that the write of an action is being repeated, or the action's error, unless that is `shownError` again. */
export function ActionNotes({
  action: { delay, error, stop },
  shownError,
}: {
  action: Action;
  shownError?: Error | undefined;
}) {
  if (error)
    return error.message === shownError?.message ? null : (
      <Answer tone={toneOf(error)} text={error.message} />
    );
  return delay ? (
    <div class="dismissible">
      <Answer tone="warn" text={`The console keeps trying to send your change. ${delay.message}`} />
      <Button onClick={stop}>Stop trying</Button>
    </div>
  ) : null;
}

export type Submit = (field: (name: string) => string, caller: Caller) => Promise<unknown>;

interface FormProps extends Parent {
  readonly verb: string;
  readonly submit: Submit;
  readonly cancel?: () => void;
  readonly cancelVerb?: string;
  /** Runs after `submit` has succeeded, unless the user has left the form meanwhile. */
  readonly done?: () => void;
  /** Buttons in place of the usual ones. The form cannot be sent while it has them, also not by a key. */
  readonly choices?: ComponentChildren;
}

const DialogTitle = createContext<string | undefined>(undefined);

export function Form({ verb, submit, cancel, cancelVerb = "Cancel", done, choices, children }: FormProps) {
  const action = useAction();
  const isMounted = useIsMounted();
  const title = useContext(DialogTitle);
  const element = useRef<HTMLFormElement>(null);
  const holdRows = useContext(HoldRows);
  const needsRow = action.isBusy || action.error !== undefined;
  useLayoutEffect(() => {
    if (!needsRow) return undefined;
    holdRows(true);
    return () => holdRows(false);
  }, [needsRow]);
  // A button with a new meaning must not keep the focus: Space or Enter would confirm what the user has not read.
  useLayoutEffect(() => {
    const [form, focused] = [element.current!, document.activeElement];
    if (title !== undefined && (focused instanceof HTMLButtonElement || !form.contains(focused)))
      form.focus({ preventScroll: true });
  }, [verb]);
  return (
    <form
      ref={element}
      tabIndex={-1}
      onSubmit={(event) => {
        event.preventDefault();
        if (choices) return;
        const fields = new FormData(event.currentTarget);
        action.run(title ?? verb, async (caller) => {
          await submit((name) => String(fields.get(name) ?? ""), caller);
          if (isMounted()) done?.();
        });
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
      <ActionNotes action={action} />
      {choices ? (
        <div key="choices" class="buttons choices">
          {choices}
        </div>
      ) : (
        <div class="buttons">
          {cancel && <Button onClick={cancel}>{cancelVerb}</Button>}
          <Button type="submit" class="primary" aria-busy={action.isBusy}>
            {verb}
          </Button>
        </div>
      )}
    </form>
  );
}

interface DialogProps extends Parent {
  readonly title: string;
  readonly close: () => void;
  /** Whether only the dialog's own buttons close it, and neither Escape nor the Back gesture of a phone. */
  readonly isPinned?: boolean;
}

/** A modal dialog. The browser keeps the focus inside, closes it on Escape, and then gives the focus back. */
export function Dialog({ title, close, isPinned, children }: DialogProps) {
  const element = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = element.current!;
    dialog.showModal();
    // The browser would focus the first button, and Space would press it instead of scrolling.
    const field = dialog.querySelector<HTMLElement>("input:not([type=checkbox]), select");
    (field ?? dialog.querySelector("form") ?? dialog).focus();
    return () => dialog.close();
  }, []);
  // Not all browsers know `closedby`.
  useWindowEvent("keydown", (event) => {
    if (isPinned && (event as KeyboardEvent).key === "Escape") event.preventDefault();
  });
  return (
    <dialog
      ref={element}
      tabIndex={-1}
      aria-label={title}
      closedby={isPinned ? "none" : "closerequest"}
      onCancel={close}
    >
      <h2>{title}</h2>
      <DialogTitle.Provider value={title}>{children}</DialogTitle.Provider>
    </dialog>
  );
}

type DialogButtonProps = Omit<ButtonProps, "children"> & {
  readonly label: string;
  readonly title: string;
  readonly content: (close: () => void) => ComponentChildren;
};

/** A button that opens the dialog of a change. The state of `content` ends with the dialog. */
export function DialogButton({ label, title, content, ...rest }: DialogButtonProps) {
  const [isOpen, setOpen] = useState(false);
  const close = () => setOpen(false);
  return (
    <>
      <Button writes aria-label={title} onClick={() => setOpen(true)} {...rest}>
        {label}
      </Button>
      {isOpen && (
        <Dialog title={title} close={close}>
          {content(close)}
        </Dialog>
      )}
    </>
  );
}

/** A button for a change of one step. It opens a dialog with the fields of the change, or with a warning. */
export function ChangeButton({
  label,
  verb = label,
  submit,
  children,
  ...rest
}: ButtonProps & { label: string; title: string; verb?: string; submit: Submit }) {
  const content = (close: () => void) => (
    <Form verb={verb} cancel={close} submit={submit} done={close}>
      {children}
    </Form>
  );
  return <DialogButton label={label} content={content} {...rest} />;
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
  // The prefix arrives late, and must not replace what the user has typed since then. The address already has that.
  useLayoutEffect(() => {
    field.current!.value = routeNow().query.get("prefix") ?? "";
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
