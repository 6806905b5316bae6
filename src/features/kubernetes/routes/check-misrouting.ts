// Refuses the annotations of an Ingress without which requests would reach the wrong path or pod.

import type { IIngress } from "kubernetes-models/networking.k8s.io/v1/Ingress";
import type { WriteContext } from "../resource.ts";
import { classAnnotation } from "./read-classes.ts";

const rewriteTarget = "nginx.ingress.kubernetes.io/rewrite-target";
const rewrites =
  /^(?:(?:haproxy|higress)[^/]*\/(?:path-rewrite|rewrite-target)|konghq\.com\/(?:rewrite|path)|k8s\.apisix\.apache\.org\/rewrite-target(?:-regex)?|nginx\.org\/rewrite(?:s|-target)|appgw\.ingress\.kubernetes\.io\/backend-path-prefix)$/;
const stripPath = "konghq.com/strip-path";
const hashBy = "nginx.ingress.kubernetes.io/upstream-hash-by";

/** A stored annotation stays, with its alert: earlier releases accepted it. */
export function checkMisrouting(
  ingress: IIngress,
  { findings, previous }: Pick<WriteContext<IIngress>, "findings" | "previous">,
): void {
  for (const [key, value] of Object.entries(ingress.metadata?.annotations ?? {})) {
    if (value.trim() === "" || previous?.metadata?.annotations?.[key] === value) continue;
    const detail = describeMisrouting(ingress, key, value.trim());
    if (detail !== undefined && isReadByClass(ingress, key))
      findings.forbidden(`metadata.annotations[${key}]`, detail);
  }
}

function describeMisrouting({ metadata, spec }: IIngress, key: string, value: string) {
  if (key === hashBy)
    return "Skein's proxy would spread the requests of one key over all pods. Remove it, and run one replica or set nginx.ingress.kubernetes.io/affinity: cookie";
  const hasPrefix = spec?.rules?.some(({ http }) =>
    http?.paths?.some(({ path = "/" }) => path !== "/"),
  );
  const changesPath = rewrites.test(key)
    ? hasPrefix || value !== "/"
    : key === stripPath && value === "true" && hasPrefix;
  if (!changesPath || metadata?.annotations?.[rewriteTarget] !== undefined) return undefined;
  return `Skein's proxy would forward the path unchanged, to another part of the application. Use ${rewriteTarget} instead`;
}

/** Charts set the annotations of several controllers, each of which ignores the others'. */
function isReadByClass({ metadata, spec }: IIngress, key: string): boolean {
  const name = spec?.ingressClassName ?? metadata?.annotations?.[classAnnotation] ?? "";
  const controller = /nginx|traefik|haproxy|kong|apisix|higress|contour|istio|cilium|caddy/.exec(
    name,
  )?.[0];
  return controller === undefined || key.includes(controller);
}
