// Turns native names into ones that Kubernetes clients accept.

import { hashText } from "../../../lib/text-hash.ts";

/** The name under which a native namespace or service appears. A DNS label stays as it is. */
export function escapeName(name: string): string {
  if (/^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/.test(name)) return name;
  const legal = name.toLowerCase().replaceAll(/[^a-z0-9]+/g, "-");
  return `${legal.slice(0, 54).replaceAll(/^-|-$/g, "") || "x"}-${hashText(name, 8)}`;
}

/** The name under which a node appears. Unlike other names, it may contain dots. */
export function kubeNodeName(name: string): string {
  const isSubdomain =
    name.length <= 253 && name.split(".").every((part) => escapeName(part) === part);
  return isSubdomain ? name : escapeName(name);
}
