/**
 * One gesture does one thing. The second click of a double click, or the repetition of a held Enter, would hit whatever has
 * appeared meanwhile, such as Undo in place of Delete. Only a control with `data-repeats`, such as Next, takes each click.
 */
export function ignoreRepeatedInput(): void {
  const ignore = (event: Event): void => {
    event.preventDefault();
    event.stopPropagation();
  };
  const click = (event: MouseEvent): void => {
    if (event.detail > 1 && !(event.target as Element).closest("[data-repeats]")) ignore(event);
  };
  // It must not move the focus to a button either, where Space would press it. In a text, it selects a word.
  const mouseDown = (event: MouseEvent): void => {
    if (event.detail > 1 && (event.target as Element).closest("button:not([data-repeats])")) ignore(event);
  };
  const keyDown = (event: KeyboardEvent): void => {
    if (event.key === "Enter" && event.repeat && event.target instanceof HTMLButtonElement) ignore(event);
  };
  addEventListener("click", click, { capture: true });
  addEventListener("mousedown", mouseDown, { capture: true });
  addEventListener("keydown", keyDown, { capture: true });
}
