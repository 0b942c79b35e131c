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
  const keyDown = (event: KeyboardEvent): void => {
    if (event.key === "Enter" && event.repeat && event.target instanceof HTMLButtonElement) ignore(event);
  };
  addEventListener("click", click, { capture: true });
  addEventListener("keydown", keyDown, { capture: true });
}
