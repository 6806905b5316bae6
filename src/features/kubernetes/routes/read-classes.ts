// Reads the route classes of a document. Controllers and clouds have many ways to name one.

import type { IGateway } from "@kubernetes-models/gateway-api/gateway.networking.k8s.io/v1/Gateway";
import type { IIngress } from "kubernetes-models/networking.k8s.io/v1/Ingress";
import type { IService } from "kubernetes-models/v1/Service";
import {
  judgeClassName,
  maxClassNameLength,
  toClassName,
} from "../../../model/state/routes/class-names.ts";
import { type KubeObject, nameOf } from "../object.ts";

export type ClassReference = {
  readonly name: string;
  /** The path of the field that names it. */
  readonly at: string;
  readonly isPrivate: boolean;
};

export const classAnnotation = "kubernetes.io/ingress.class";

const entryPointsAnnotation = "traefik.ingress.kubernetes.io/router.entrypoints";
const publicEntryPoints = ["web", "websecure", "http", "https"];
const poolAnnotation = /(?:\/address-pool|^purelb\.io\/service-group)$/;

/** The clouds' annotations for a private load balancer, as `KEY=VALUE`. They mean `internal`. */
const internalAnnotations = [
  /(?:load-?balancer-internal|internal-load-balancer|loadbalancer-internal-subnetid)=(?!false$)./i,
  /load-?balancer[\w./-]*[/-](?:scheme|type|network)=(?:internal|intranet|private)$/i,
  /load-?balancer[\w./-]*[/-](?:internal|private|disable-public-network)=true$/i,
  /^alb\.ingress\.kubernetes\.io\/(?:scheme=internal|address-type=intranet)$/i,
  /^appgw\.ingress\.kubernetes\.io\/use-private-ip=true$/i,
];

/** Lists each class once. */
export function readClasses(object: KubeObject): readonly ClassReference[] {
  const byName = new Map<string, ClassReference>();
  for (const reference of listReferences(object))
    if (reference.isPrivate || !byName.has(reference.name)) byName.set(reference.name, reference);
  return [...byName.values()];
}

export function namesClass(key: string, value: string): boolean {
  return readAnnotation("", key, value).length > 0;
}

export function namesPrivateClass(key: string, value: string): boolean {
  return readAnnotation("", key, value).some(({ isPrivate }) => isPrivate);
}

function listReferences(object: KubeObject): readonly ClassReference[] {
  const readOwn = () => readAnnotations("metadata.annotations", object.metadata?.annotations);
  switch (object.kind) {
    case "Ingress":
      return [
        ...readOwn(),
        ...named("spec.ingressClassName", (object as IIngress).spec?.ingressClassName),
      ];
    case "Service": {
      const { type, loadBalancerClass } = (object as IService).spec ?? {};
      if (type !== "LoadBalancer") return [];
      return [...readOwn(), ...named("spec.loadBalancerClass", loadBalancerClass)];
    }
    case "Gateway": {
      const { gatewayClassName, infrastructure } = (object as IGateway).spec;
      const references = [
        ...readOwn(),
        ...readAnnotations("spec.infrastructure.annotations", infrastructure?.annotations),
        ...named("spec.gatewayClassName", gatewayClassName),
      ];
      if (references.some(({ isPrivate }) => isPrivate)) return references;
      // Gateways named `internal` and `external` often share the class of their controller.
      return [
        ...references,
        ...named("metadata.name", nameOf(object)).filter(({ isPrivate }) => isPrivate),
      ];
    }
    default:
      return [];
  }
}

function readAnnotations(
  path: string,
  annotations: Readonly<Record<string, string>> = {},
): readonly ClassReference[] {
  return Object.keys(annotations)
    .sort()
    .flatMap((key) => readAnnotation(`${path}[${key}]`, key, annotations[key]?.trim() ?? ""));
}

function readAnnotation(at: string, key: string, value: string): readonly ClassReference[] {
  if (key === classAnnotation || poolAnnotation.test(key)) return named(at, value);
  if (key === entryPointsAnnotation) {
    const entryPoints = value.split(",").flatMap((name) => named(at, name));
    if (entryPoints.some(({ name }) => publicEntryPoints.includes(name))) return [];
    return entryPoints.map((reference) => ({ ...reference, isPrivate: true }));
  }
  const pair = `${key}=${value.slice(0, maxClassNameLength)}`;
  return internalAnnotations.some((pattern) => pattern.test(pair)) ? named(at, "internal") : [];
}

function named(at: string, text = ""): readonly ClassReference[] {
  const name = toClassName(text);
  return name === "" ? [] : [{ name, at, isPrivate: judgeClassName(text) === "private" }];
}
