/** Values of Kubernetes, as `get --decode` and the console read them. */
import { fieldTreeText } from "../../../src/protocols/json/kubernetes/field-tree.ts";
import { kubernetesTitleOf, kubernetesTreeOf } from "../../../src/protocols/json/kubernetes/stored-object.ts";
import { storedValues } from "../../unit/protocols/json/kubernetes-values.ts";
import { bytesTarget, ensure } from "./fuzzer.ts";
import { overwrite, randomBytes, randomOrMutated } from "./mutate.ts";

export const kubernetesTarget = bytesTarget(
  "kubernetes",
  (prng) => {
    const valid = prng.pick(Object.values(storedValues));
    // A change of the length seldom gets past the envelope.
    if (prng.chance(1, 2)) return overwrite(valid, prng.int(0, valid.length), randomBytes(prng, 3));
    return randomOrMutated(prng, () => valid);
  },
  (input) => {
    ensure(!/\p{C}/u.test(kubernetesTitleOf(input) ?? ""), "a title is one visible line");
    for (const showsSecrets of [false, true]) {
      const tree = kubernetesTreeOf(input, showsSecrets);
      if (tree === undefined) continue;
      const text = fieldTreeText(tree);
      ensure(!/[^\P{C}\n\t]/u.test(text), "the text is safe for a terminal");
      ensure(text.length < 100 * input.length, "the text grows only with the value");
    }
  },
);
