/** Shows the result of `changedLines`. */
export function DiffView({ lines }: { lines: readonly string[] }) {
  const lineOf = (line: string) => {
    const Line = line[0] === "+" ? "ins" : line[0] === "-" ? "del" : "span";
    return <Line>{`${line}\n`}</Line>;
  };
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the lines.
    <pre tabIndex={0} class="diff">
      {lines.map(lineOf)}
    </pre>
  );
}
