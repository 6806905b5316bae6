// Compiles a workload or bare Pod to its service.

import type { IPodTemplateSpec } from "kubernetes-models/v1/PodTemplateSpec";
import { serviceKey } from "../../../lib/index.ts";
import { hashText } from "../../../lib/text-hash.ts";
import { overrideLabels, toAnnotation } from "../../../model/spec/overrides.ts";
import type { Labels } from "../../../model/spec/pods/label-selector.ts";
import type { PodCount } from "../../../model/spec/pods/pod-update-spec.ts";
import type { SandboxSpec } from "../../../model/spec/pods/sandbox-spec.ts";
import { type ServiceSpec, submittedServiceSchema } from "../../../model/spec/service-spec.ts";
import { type ClusterState, type Service, sameValue } from "../../../model/state/index.ts";
import type { StoredObject } from "../../../model/state/objects/stored-object.ts";
import { validateServiceName } from "../../../model/state/validate-names.ts";
import { checkPodRanges, withRangeDefaults } from "../admission/limit-range.ts";
import { checkPodSecurity } from "../admission/pod-security.ts";
import { type KubeObject, nameOf, namespaceOf } from "../object.ts";
import { compilePod, withPodSettings } from "../pods/compile-pod.ts";
import { mergeParts, type PodContext, withoutUndefined } from "../pods/pod-context.ts";
import { withCompiledResources } from "../pods/render-pod.ts";
import type { View, WriteContext } from "../resource.ts";
import type { ImagePinner } from "./image-pinner.ts";
import { newRevisionHash, podTemplateOf } from "./workload.ts";

/** What a kind decides about its service. */
export type ServicePlan = {
  readonly settings: Pick<ServiceSpec, "mode" | "update"> & Partial<ServiceSpec>;
  readonly naming: SandboxSpec["naming"];
  /** The pod template with what the kind adds. A change to those additions starts no rollout. */
  readonly template: IPodTemplateSpec;
};

type PodSource = {
  readonly template: IPodTemplateSpec;
  /** The field path of the pod spec. */
  readonly path: string;
  /** `hash` names the template, if it turns out to be new. */
  plan(hash: string): ServicePlan;
};

export function withPodLabels(template: IPodTemplateSpec, labels: Labels): IPodTemplateSpec {
  return mergeParts(template, [{ metadata: { labels } }]);
}

export function toPodCount(share: number | string = 0): PodCount {
  return typeof share === "number"
    ? { value: share }
    : { value: Number.parseInt(share, 10), isPercent: true };
}

export function findService(
  { state }: View,
  stored: StoredObject | undefined,
): Service | undefined {
  return stored?.service && state.services.get(stored.service);
}

export async function compileService(
  owner: KubeObject,
  { template: source, path, plan }: PodSource,
  context: WriteContext<KubeObject>,
  images: ImagePinner,
): Promise<ServiceSpec> {
  const { view, stored, findings } = context;
  const current = findService(view, stored);
  if (stored === undefined) warnOfController(owner, context);
  const namespace = namespaceOf(owner);
  const uid = owner.metadata?.uid ?? "";
  const hash = newRevisionHash(uid, (current?.revision ?? 0) + 1);
  const { settings, naming, template } = plan(hash);
  const { metadata = {}, spec: written = { containers: [] } } = template;
  const { labels = {}, annotations = {} } = metadata;
  const known = current && findCompiled(current, source, naming);
  const spec = known
    ? withCompiledResources(written, known)
    : withRangeDefaults({ view, namespace, findings }, written);
  const pod: PodContext = { spec, path, labels, annotations, namespace, owner, findings, view };
  // A workload that predates a policy can still be scaled.
  const keepsTemplate = known && sameValue(known, current.spec.template);
  if (!keepsTemplate) {
    checkPodSecurity(pod);
    checkPodRanges(pod);
  }
  const overrides = overrideLabels.flatMap((label) => {
    const value = owner.metadata?.annotations?.[toAnnotation(label)];
    return value === undefined ? [] : [[label, value] as const];
  });
  const formerRoutes = keepsTemplate && current.spec.formerRoutes;
  const base: ServiceSpec = {
    namespace,
    name: current?.spec.name ?? chooseServiceName(view.state, owner),
    owner: { kind: owner.kind, name: nameOf(owner), uid },
    labels: Object.fromEntries(overrides),
    template: known ?? compilePod(pod, { source: JSON.stringify(source), naming }),
    ports: [],
    ...(keepsTemplate && current.spec.keepsPortsOpen && { keepsPortsOpen: true }),
    ...(keepsTemplate && current.spec.keeps9200Private && { keeps9200Private: true }),
    ...(formerRoutes && { formerRoutes }),
    ingress: [],
    placement: { constraints: [] },
    ...withoutUndefined(settings),
  };
  const service = withPodSettings(base, pod);
  if (findings.errors.length > 0) return service;
  for (const issue of submittedServiceSchema.safeParse(service).error?.issues ?? [])
    findings.forbidden(
      path,
      `the resulting service's ${issue.path.join(".")} is invalid: ${issue.message}`,
    );
  return known || findings.errors.length > 0 ? service : await images.pin(service, context);
}

/** The output of `kubectl get all` includes Pods and ReplicaSets, which would then run twice. */
function warnOfController({ kind, metadata }: KubeObject, { findings }: WriteContext<KubeObject>) {
  const owner = metadata?.ownerReferences?.find(({ controller }) => controller);
  if (owner && (kind === "Pod" || kind === "ReplicaSet"))
    findings.warn(
      "metadata.ownerReferences",
      `this ${kind} runs by itself, in addition to any pods of the ${owner.kind} ${owner.name}`,
    );
}

/**
 * Finds the newest revision with this pod template. Reusing it means that a new version of the
 * compiler rolls nothing, and that undoing a rollout restores the same images.
 */
function findCompiled(service: Service, source: IPodTemplateSpec, naming: ServicePlan["naming"]) {
  return [...service.templates]
    .sort(([a], [b]) => b - a)
    .map(([, template]) => template)
    .filter(({ sandbox }) => naming.kind === "generated" || sameValue(sandbox?.naming, naming))
    .find((template) => sameValue(podTemplateOf(service, template), source));
}

/** Objects of different kinds may share a name, and theirs may be longer than a service's. */
function chooseServiceName({ services }: ClusterState, object: KubeObject): string {
  const name = nameOf(object);
  const isUsable = (each: string) =>
    validateServiceName(each) === undefined && !services.has(serviceKey(namespaceOf(object), each));
  return (
    [name, `${name}-${object.kind.toLowerCase()}`].find(isUsable) ??
    `${name.slice(0, 54)}-${hashText(`${object.kind}/${name}`, 8)}`
  );
}
