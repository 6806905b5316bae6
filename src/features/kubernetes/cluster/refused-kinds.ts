import type { Resource } from "../resource.ts";

/** Kinds that extend Kubernetes. They are always empty, and a write gets the reason. */
export const refusedResources: readonly Resource[] = [
  {
    group: "apiextensions.k8s.io",
    version: "v1",
    kind: "CustomResourceDefinition",
    plural: "customresourcedefinitions",
    shortNames: ["crd", "crds"],
    isNamespaced: false,
    readOnlyReason:
      "Skein runs applications, but not operators or custom resources. Deploy the application itself, without its operator. In place of Traefik and cert-manager, Skein itself serves Ingresses and HTTPRoutes, and obtains their certificates",
  },
  ...["MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"].map((kind) => ({
    group: "admissionregistration.k8s.io",
    version: "v1",
    kind,
    plural: `${kind.toLowerCase()}s`,
    isNamespaced: false,
    readOnlyReason:
      "Skein calls no admission webhooks. Turn the webhook or injector off in the chart's values",
  })),
];
