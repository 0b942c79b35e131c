/** A key, without the prefix of its collection or namespace, with its value and the revision of its last change. */
export interface CollectionEntry<Value> {
  readonly key: string;
  readonly value: Value;
  readonly revision: number;
}
