import type { Resource } from "../resource.ts";

/** Kinds that clients list unasked. They are always empty, and a write gets the reason. */
export const refusedResources: readonly Resource[] = [
  {
    group: "apiextensions.k8s.io",
    version: "v1",
    kind: "CustomResourceDefinition",
    plural: "customresourcedefinitions",
    shortNames: ["crd", "crds"],
    isNamespaced: false,
    readOnlyReason:
      "Skein runs applications, but not operators or custom resources. Deploy the application itself, without its operator",
  },
];
