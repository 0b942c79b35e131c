/** The fields that are shown by name, by their numbers in Kubernetes' generated.proto. Those numbers never change. */
export interface FieldNames {
  readonly [number: number]: readonly [name: string, form?: NamedForm | undefined, isList?: true];
}

/** Without a form, a field is a text or a number. A `map` is a repeated message with a key and a value. */
export type NamedForm = "bool" | "time" | "map" | "wrapped" | FieldNames;

const ownerReference: FieldNames = {
  1: ["kind"],
  3: ["name"],
  4: ["uid"],
  5: ["apiVersion"],
  6: ["controller", "bool"],
  7: ["blockOwnerDeletion", "bool"],
};

const managedFields: FieldNames = {
  1: ["manager"],
  2: ["operation"],
  3: ["apiVersion"],
  4: ["time", "time"],
  6: ["fieldsType"],
  7: ["fieldsV1", "wrapped"],
  8: ["subresource"],
};

const metadata: FieldNames = {
  1: ["name"],
  2: ["generateName"],
  3: ["namespace"],
  4: ["selfLink"],
  5: ["uid"],
  6: ["resourceVersion"],
  7: ["generation"],
  8: ["creationTimestamp", "time"],
  9: ["deletionTimestamp", "time"],
  10: ["deletionGracePeriodSeconds"],
  11: ["labels", "map"],
  12: ["annotations", "map"],
  13: ["ownerReferences", ownerReference, true],
  14: ["finalizers", undefined, true],
  17: ["managedFields", managedFields, true],
};

export function fieldNamesOf(apiVersion: string, kind: string): FieldNames {
  const common: FieldNames = { 1: ["metadata", metadata] };
  if (apiVersion === "v1" && kind === "ConfigMap")
    return { ...common, 2: ["data", "map"], 3: ["binaryData", "map"], 4: ["immutable", "bool"] };
  if (apiVersion === "v1" && kind === "Secret")
    return { ...common, 2: ["data", "map"], 3: ["type"], 4: ["stringData", "map"], 5: ["immutable", "bool"] };
  return common;
}
