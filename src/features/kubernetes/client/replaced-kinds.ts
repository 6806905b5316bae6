// The custom resources of Traefik and cert-manager, and what takes their place.

import type { KubeObject } from "../object.ts";

type Replacement = { readonly group: RegExp; readonly kind?: RegExp; readonly advice: string };

const traefik = /^traefik\.(?:io|containo\.us)\//;
const certManager = /^(?:acme\.)?cert-manager\.io\//;

/** The first match applies. */
const replacements: readonly Replacement[] = [
  {
    group: traefik,
    kind: /^IngressRoute$/,
    advice: "Rewrite it as an Ingress or an HTTPRoute, which Skein's own proxy serves.",
  },
  {
    group: traefik,
    kind: /^IngressRoute(?:TCP|UDP)$/,
    advice: "Publish the port with a Service of type LoadBalancer.",
  },
  {
    group: traefik,
    kind: /^MiddlewareTCP$/,
    advice: "To restrict clients, set loadBalancerSourceRanges in the Service.",
  },
  {
    group: traefik,
    kind: /^Middleware$/,
    advice:
      "Use the filters of an HTTPRoute, or ingress-nginx's annotations on an Ingress, which include authentication and allow-lists.",
  },
  {
    group: traefik,
    kind: /^TraefikService$/,
    advice: "To split traffic, give an HTTPRoute several backendRefs with weights.",
  },
  {
    group: traefik,
    advice: "Remove it: Skein's own proxy replaces Traefik, and serves Ingresses and HTTPRoutes.",
  },
  {
    group: certManager,
    kind: /^(?:Cluster)?Issuer$/,
    advice:
      "Remove it: Skein orders certificates itself, from Let's Encrypt or the daemons' --issuer. For DNS-01, give them --dns-hook.",
  },
  {
    group: certManager,
    advice:
      "Remove it: Skein obtains a certificate for each host in the tls section of an Ingress, or in an HTTPS listener of a Gateway. It stores none in a Secret, so create any that a pod mounts yourself.",
  },
];

/** Returns what to use instead of an object, if Skein replaces its controller. */
export function findReplacement({ apiVersion, kind }: KubeObject): string | undefined {
  const matches = (candidate: Replacement) =>
    candidate.group.test(apiVersion) && (candidate.kind === undefined || candidate.kind.test(kind));
  return replacements.find(matches)?.advice;
}
