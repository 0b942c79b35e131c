import { type ComponentChildren, createContext } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { linkTo } from "./route.ts";

export interface Parent {
  readonly children?: ComponentChildren;
}

export function PageHead({ title, children }: Parent & { title: string }) {
  return (
    <div class="head">
      <h1>{title}</h1>
      {children}
    </div>
  );
}

export function Card({ title, actions, children }: Parent & { title: string; actions?: ComponentChildren }) {
  return (
    <section class="card" aria-label={title}>
      <div class="head">
        <h2>{title}</h2>
        {actions}
      </div>
      {children}
    </section>
  );
}

export type Tone = "good" | "warn" | "bad" | "accent" | "plain";

export function Badge({ tone = "plain", children }: Parent & { tone?: Tone }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function Problem({ error }: { error: Error | undefined }) {
  return error ? (
    <p class="note bad" role="alert">
      {error.message}
    </p>
  ) : null;
}

/** Says why an action of the user has failed. It scrolls into view, because the control may be far away. */
export function Answer({ text, tone = "bad" }: { text: string | undefined; tone?: Tone }) {
  const note = useRef<HTMLParagraphElement>(null);
  useLayoutEffect(() => void note.current?.scrollIntoView({ block: "nearest" }), [text]);
  return text === undefined ? null : (
    <p ref={note} class={`note answer ${tone}`} role="alert">
      {text}
    </p>
  );
}

/** Shows the facts that have a value. */
export function Facts({ of }: { of: Record<string, ComponentChildren> }) {
  const facts = Object.entries(of).filter(([, value]) => value !== undefined);
  return (
    <dl class="facts">
      {facts.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

export const emptyKey = "(empty key)";

export function KeyLink({ name }: { name: string }) {
  return (
    <a class="code" href={linkTo("keys", { key: name })}>
      {name || emptyKey}
    </a>
  );
}

interface TableProps<Row> {
  /** Undefined while the rows are loading. */
  readonly rows: readonly Row[] | undefined;
  readonly idOf: (row: Row) => string | number;
  readonly columns: Record<string, (row: Row) => ComponentChildren>;
  readonly empty: string;
}

/**
 * Lets a form in a row keep the rows of its table while its write is under way, or has an error to show. A deletion would
 * otherwise remove its own dialog before the user has seen the outcome.
 */
export const HoldRows = createContext<(isHeld: boolean) => void>(() => {});

/** On a narrow screen each row becomes a block, in which `data-column` labels the cells. */
export function Table<Row>({ rows: newest, idOf, columns, empty }: TableProps<Row>) {
  const [isHeld, hold] = useState(false);
  const shown = useRef(newest);
  if (!isHeld) shown.current = newest;
  const rows = shown.current;
  if (rows === undefined) return null;
  if (rows.length === 0) return <p class="empty">{empty}</p>;
  const cells = Object.entries(columns);
  return (
    <table>
      <thead>
        <tr>
          {cells.map(([name]) => (
            <th key={name} scope="col" data-column={name}>
              {name}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        <HoldRows.Provider value={hold}>
          {rows.map((row) => (
            <tr key={idOf(row)}>
              {cells.map(([name, cell]) => (
                <td key={name} data-column={name}>
                  <div>{cell(row)}</div>
                </td>
              ))}
            </tr>
          ))}
        </HoldRows.Provider>
      </tbody>
    </table>
  );
}
