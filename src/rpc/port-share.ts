/** A port, as the budget of all connections sees it. */
export interface BudgetedPort {
  readonly connectionCount: number;
  /** How many connections the port needs: those that must not be closed for a new one, plus its reserve. */
  readonly neededCount: number;
  /** How many connections and calls it has closed or refused for lack of room. */
  readonly limitHits: number;
  /** Closes a connection that may give way, if there is one. */
  makeRoom(): void;
}

/** A port's part of the budget of all connections. */
export interface PortShare {
  /** How many connections the port may have now. */
  max(): number;
  join?(port: BudgetedPort): void;
  /** Call it after each accept. It may make any port close a connection. */
  accepted?(): void;
}
