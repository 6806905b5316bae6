// Finds the variables that Flux would substitute. Skein does not, and scripts use the same syntax.

import type { KubeObject } from "../../../features/kubernetes/object.ts";
import { listStrings } from "../render/list-strings.ts";

const placeholder = /(?<!\$)\$\{([A-Za-z_]\w*)(?:[:=/#%^,-][^}]{0,200})?\}/g;
const advice =
  "but only Compose files have variables. Write the value, or if the text is meant literally, annotate the object with `kustomize.toolkit.fluxcd.io/substitute: disabled`";

/** Refuses what is evidently a variable: one that the source sets, or a Secret's whole value. */
export function reviewPlaceholders(object: KubeObject, variables: readonly string[]) {
  const isSecret = object.kind === "Secret";
  const found = listStrings(object).flatMap(({ path, text: stored }) => {
    const text =
      isSecret && path.startsWith("data.") ? Buffer.from(stored, "base64").toString() : stored;
    return [...text.matchAll(placeholder)].map(([whole, name = ""]) => ({
      // Even a part of a Secret's value is not quoted.
      message: `${path} refers to ${isSecret ? "a variable" : `the variable ${name}`}, ${advice}`,
      isEvident: variables.includes(name) || (isSecret && whole === text.trim()),
      isScript: /\.(?:command|args)\.\d+$|\.sh$/.test(path) || text.startsWith("#!"),
    }));
  });
  const evident = found.find(({ isEvident }) => isEvident);
  if (evident) return { refusals: [evident.message], warnings: [] };
  const likely = found.find(({ isScript }) => !isScript);
  return { refusals: [], warnings: likely ? [likely.message] : [] };
}
