// Selects and orders the rendered objects of a commit, and adapts each to its live counterpart.

import { DeployError } from "../../../api/client/deploy-context.ts";
import {
  fingerprint,
  restartAnnotation,
} from "../../../model/state/automation/source-fingerprints.ts";
import {
  type Definition,
  formatResource,
} from "../../../model/state/automation/source-inventory.ts";
import type { ManifestObject } from "../../kubernetes/client/manifests.ts";
import { type KubeObject, nameOf, namespaceOf } from "../../kubernetes/object.ts";
import { asObject } from "../../kubernetes/schema/json.ts";
import type { RenderedObjects } from "../render/rendered.ts";
import type { Desired, SyncProgress } from "./sync-progress.ts";

export type DesiredObject = Desired & ManifestObject;

export const runOnceKinds = ["Job", "Pod"];
export const workloadKinds = [
  ...runOnceKinds,
  "CronJob",
  "DaemonSet",
  "Deployment",
  "ReplicaSet",
  "ReplicationController",
  "StatefulSet",
];

const keepAnnotations = {
  "helm.sh/resource-policy": "keep",
  "kustomize.toolkit.fluxcd.io/prune": "disabled",
  "argocd.argoproj.io/sync-options": "Prune=false",
};

/** In the order of applying. Leaves out the Helm hooks for tests, deletion and rollback. */
export function listDesiredObjects(
  { objects, format }: RenderedObjects,
  namespace: string,
): readonly DesiredObject[] {
  const desired = new Map<string, DesiredObject>();
  for (const { object, place, digest } of objects) {
    const hooks = hooksOf(object);
    if (hooks.length > 0 && !hooks.some((hook) => /-(?:install|upgrade)$/.test(hook))) continue;
    const each = {
      kind: object.kind,
      name: nameOf(object),
      object: object.kind === "Secret" ? encodeStringData(object) : object,
      place,
      definition: define(object, digest),
    };
    const key = formatResource(each);
    const target = object.kind === "Namespace" ? each.name : namespaceOf(object) || namespace;
    if (target !== namespace)
      throw new DeployError(
        "usage",
        `${place}: ${key} is for the namespace ${target}, but this source deploys only to ${namespace}. Give each namespace its own source and path.`,
      );
    const first = desired.get(key);
    // A chart may have one object both as a hook and as part of the release.
    if (first && hooks.length + hooksOf(first.object).length === 0)
      throw new DeployError(
        "usage",
        `${place}: ${key} is already defined at ${first.place}. Remove one of the two.`,
      );
    if (!first || hooks.length === 0) desired.set(key, each);
  }
  if (desired.values().every(({ kind }) => kind === "Namespace"))
    throw new DeployError(
      "usage",
      `The ${format} output has nothing to deploy, so nothing is changed or pruned. Check the path and its files.`,
    );
  const weightOf = ({ object }: DesiredObject) =>
    Number(listAnnotation(object, "helm.sh/hook-weight")[0]) || 0;
  return [...desired.values()].sort((a, b) => stageOf(a) - stageOf(b) || weightOf(a) - weightOf(b));
}

/** Server-side apply removes a key from a Secret only if it was applied under `data`. */
function encodeStringData(secret: KubeObject): KubeObject {
  const { data, stringData } = asObject(secret);
  const texts = Object.entries(asObject(stringData));
  // The API reports what is malformed.
  if (texts.length === 0 || texts.some(([, text]) => typeof text !== "string")) return secret;
  const pairs = texts.map(([key, text]) => [key, Buffer.from(String(text)).toString("base64")]);
  const fields = {
    stringData: undefined,
    data: { ...asObject(data), ...Object.fromEntries(pairs) },
  };
  return { ...secret, ...fields };
}

/** Pods start after everything that they may refer to. */
function stageOf({ kind, object }: DesiredObject): number {
  if (!workloadKinds.includes(kind)) return kind === "Namespace" ? 0 : 1;
  const hooks = hooksOf(object);
  if (hooks.length === 0) return 3;
  return hooks.some((hook) => hook.startsWith("pre-")) ? 2 : 4;
}

function define(object: KubeObject, digest: string): Definition {
  const { replicas, suspend, paused, ttlSecondsAfterFinished: ttl } = specOf(object);
  const isKept = Object.entries(keepAnnotations).some(([key, value]) =>
    listAnnotation(object, key).includes(value),
  );
  return {
    digest,
    ...(object.kind !== "Secret" && { content: fingerprint(object) }),
    ...(typeof replicas === "number" && { replicas }),
    ...((suspend ?? paused) === true && { isSuspended: true }),
    ...((typeof ttl === "number" || hooksOf(object).length > 0) && { isTransient: true }),
    ...(isKept && { isKept }),
  };
}

/** Such a hook is applied once, even if its definition changes later. */
export function isInstallHook({ object }: DesiredObject): boolean {
  const hooks = hooksOf(object);
  return hooks.length > 0 && !hooks.some((hook) => hook.endsWith("-upgrade"));
}

/** Keeps what an autoscaler or operator controls: replicas, a stop, a suspension, a restart. */
export function adaptToLive(
  desired: DesiredObject,
  live: KubeObject | undefined,
  progress: SyncProgress,
): KubeObject {
  const { object, definition } = desired;
  const service = progress.findLive(desired)?.service?.spec;
  if (live === undefined || service === undefined) return object;
  const spec: Record<string, unknown> = { ...specOf(object) };
  const current = specOf(live);
  if (
    definition.replicas === undefined ||
    service.isStopped ||
    (service.autoscale && definition.replicas > 0)
  )
    spec["replicas"] = current["replicas"];
  if (!progress.entryOf(desired).applied?.isSuspended)
    for (const key of ["suspend", "paused"]) if (current[key] === true) spec[key] = true;
  const restartedAt = readTemplate(live).annotations[restartAnnotation];
  if (restartedAt !== undefined) {
    const { template, metadata, annotations: own } = readTemplate(object);
    const annotations = { [restartAnnotation]: restartedAt, ...own };
    spec["template"] = { ...template, metadata: { ...metadata, annotations } };
  }
  const adapted = { ...object, spec };
  return adapted;
}

function readTemplate(object: KubeObject) {
  const template = asObject(specOf(object)["template"]);
  const metadata = asObject(template["metadata"]);
  return { template, metadata, annotations: asObject(metadata["annotations"]) };
}

function specOf(object: KubeObject) {
  return asObject(asObject(object)["spec"]);
}

function hooksOf(object: KubeObject): readonly string[] {
  return listAnnotation(object, "helm.sh/hook");
}

function listAnnotation({ metadata }: KubeObject, key: string): readonly string[] {
  return String(metadata?.annotations?.[key] ?? "").match(/[^\s,]+/g) ?? [];
}
