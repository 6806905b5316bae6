// Warns of the settings and files that have no effect on a source.

import type { RenderSettings } from "../rendered.ts";
import type { RenderContext } from "./render-context.ts";

type Format = "Compose" | "Helm" | "Kustomize" | "manifests";

const flags: readonly (readonly [keyof RenderSettings, flag: string, ...Format[]])[] = [
  ["variables", "--env", "Compose"],
  ["profiles", "--profile", "Compose"],
  ["helmValues", "--values", "Helm"],
  ["release", "--release", "Helm"],
  ["chartHosts", "--chart-host", "Helm"],
  ["files", "--manifest", "Compose", "Helm", "manifests"],
];

/** With these, Flux excludes files and Argo CD overrides parameters. */
const foreignFiles = [".sourceignore", ".argocd-source.yaml"];

/** They are no error, since a later commit may change the format. */
export function warnOfUnusedInputs(
  { settings, checkout, directory, warn }: RenderContext,
  format: Format,
): void {
  for (const [key, flag, ...formats] of flags) {
    const value = settings[key];
    const isSet = typeof value === "object" ? Object.keys(value).length > 0 : Boolean(value);
    if (isSet && !formats.includes(format))
      warn(
        `${flag} has no effect on ${format}, only on ${formats.join(", ")}. Add the source again without it`,
      );
  }
  const file = checkout.findFile(directory, foreignFiles) ?? checkout.findFile(".", foreignFiles);
  if (file) warn(`${file} has no effect. Select files and override values in a kustomization`);
}
