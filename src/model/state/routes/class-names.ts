// What the name of a route class suggests, until an admin has decided.

import type { ClassUse } from "../automation/route-class.ts";

export const maxClassNameLength = 100;

const privatePart =
  /internal|intranet|private|vpn|tailscale|tailnet|headscale|wireguard|zerotier|netbird|twingate/i;
const privateWords = new Set(["ilb", "int", "intern", "lan", "local", "priv", "rilb", "wg"]);
const publicWords = new Set(["external", "internet", "public"]);

/** The default names of common controllers, and Skein's own. */
const wellKnownNames = new Set([
  "apisix",
  "caddy",
  "cilium",
  "contour",
  "default",
  "eg",
  "envoy",
  "envoy-gateway",
  "gce",
  "haproxy",
  "ingress-nginx",
  "istio",
  "kong",
  "nginx",
  "nginx-ingress",
  "skein",
  "skein.internal/proxy",
  "traefik",
]);

export function judgeClassName(name: string): "public" | "private" | "unknown" {
  if (wellKnownNames.has(name)) return "public";
  const words = name.toLowerCase().split(/[^a-z]+/);
  if (privatePart.test(name) || words.some((word) => privateWords.has(word))) return "private";
  return words.some((word) => publicWords.has(word)) ? "public" : "unknown";
}

export function needsDecision({ name, isRestricted }: ClassUse): boolean {
  return isRestricted === true || judgeClassName(name) !== "public";
}

/** An annotation may hold any text, but a class must be easy to name in a command. */
export function toClassName(text: string): string {
  return text
    .trim()
    .replaceAll(/^\W|[^\w./-]/g, "_")
    .slice(0, maxClassNameLength);
}

export function describeClassRemedy(name: string): string {
  return `An admin names its clients with \`skein route class set ${name} --allow CIDR\`, or opens it to everyone with \`--public\``;
}
