// The custom resources of Flux and Argo CD, and what takes their place.

import type { KubeObject } from "../../../features/kubernetes/object.ts";

const equivalents: readonly (readonly [kinds: RegExp, advice: string])[] = [
  [
    /^(?:GitRepository|Kustomization|Application|ApplicationSet)$/,
    "Remove it, and add a source for each path: skein source add NAME URL --path PATH",
  ],
  [
    /^(?:HelmRelease|HelmChart|HelmRepository|OCIRepository)$/,
    "Replace it with a Chart.yaml that has the chart as a dependency, and add a source with the release's name: skein source add NAME URL --path PATH --chart-host HOST",
  ],
  [
    /^AppProject$/,
    "Remove it, and grant each source its namespaces: skein source set NAME --allow-namespace NAMESPACE",
  ],
  [
    /^Receiver$/,
    "Remove it, and run: skein source set NAME --webhook-secret-file FILE --webhook-host HOST",
  ],
  [/^(?:Alert|Provider)$/, "Remove it, and run: skein notify add NAME URL"],
  [/^Image/, "Remove it, and have your CI commit new image tags."],
];

/** Undefined for any other object. */
export function explainCustomResource({ apiVersion, kind }: KubeObject): string | undefined {
  if (!/(?:^|\.)(?:fluxcd|argoproj)\.io\//.test(apiVersion)) return undefined;
  const project = apiVersion.includes("fluxcd") ? "Flux" : "Argo";
  const advice = equivalents.find(([kinds]) => kinds.test(kind))?.[1] ?? "Remove it.";
  return `is a custom resource of ${project}, which Skein does not run. ${advice}`;
}
