// Names and orders the rendered objects of a commit, and adapts each to its live counterpart.

import { DeployError } from "../../../api/client/deploy-context.ts";
import type { ManifestObject } from "../../../features/kubernetes/client/manifests.ts";
import { orderRoutes, sortRoutes } from "../../../features/kubernetes/client/route-order.ts";
import { type KubeObject, nameOf, namespaceOf } from "../../../features/kubernetes/object.ts";
import { asObject } from "../../../features/kubernetes/schema/json.ts";
import {
  fingerprint,
  restartAnnotation,
} from "../../../model/state/automation/source-fingerprints.ts";
import {
  type Definition,
  formatResource,
  toObjectName,
  toResourceName,
} from "../../../model/state/automation/source-inventory.ts";
import { type Directives, readDirectives } from "../directives/read-directives.ts";
import type { RenderedObjects } from "../render/rendered.ts";
import type { Desired, SyncProgress } from "./sync-progress.ts";

export type DesiredObject = Desired & ManifestObject & { readonly directives: Directives };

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

/** A Job that later waves wait for must outlast the longest pause between two attempts. */
const minAwaitedTtlSeconds = 600;

/** In the order of applying. */
export function listDesiredObjects(
  { objects }: RenderedObjects,
  namespace: string,
): readonly DesiredObject[] {
  const desired = new Map<string, DesiredObject>();
  for (const { object, place, digest } of objects) {
    const directives = readDirectives(object);
    const name = { kind: object.kind, name: nameOf(object), namespace: namespaceOf(object) };
    const target = {
      ...toResourceName(name, namespace),
      object: object.kind === "Secret" ? encodeStringData(object) : object,
      place,
      directives,
      definition: define(object, digest, directives),
    };
    const key = formatResource(target);
    const first = desired.get(key);
    // A rendered chart may have one object both as a hook and as part of the release.
    if (first && isOrdinary(first) && isOrdinary(target))
      throw new DeployError(
        "usage",
        `${place}: ${key} is already defined at ${first.place}. Remove one of the two.`,
      );
    if (!first || first.directives.isIgnored || isOrdinary(target)) desired.set(key, target);
  }
  const sorted = advanceAwaitedRoutes(orderRoutes([...desired.values()])).sort(
    (a, b) => compareWaves(a, b) || stageOf(a, namespace) - stageOf(b, namespace),
  );
  const last = sorted.at(-1);
  return sorted.map((target) =>
    last && compareWaves(target, last) < 0 ? withLastingOutcome(target) : target,
  );
}

/**
 * Moves a route into the wave of a broader one that is applied earlier. Otherwise the broader one
 * would serve its paths, without its restrictions, for as long as the waves between them take.
 */
function advanceAwaitedRoutes(targets: readonly DesiredObject[]): DesiredObject[] {
  const waves = new Map<DesiredObject, number>();
  const waveOf = (target: DesiredObject) => waves.get(target) ?? target.directives.wave;
  for (const [route, followers] of [...sortRoutes(targets.filter(isOrdinary))].reverse())
    waves.set(route, Math.min(waveOf(route), ...followers.map(waveOf)));
  return targets.map((target) => ({
    ...target,
    directives: { ...target.directives, wave: waveOf(target) },
  }));
}

function isOrdinary({ directives }: DesiredObject): boolean {
  return directives.phase === undefined && !directives.isIgnored;
}

export function compareWaves(
  { directives: a }: DesiredObject,
  { directives: b }: DesiredObject,
): number {
  return (a.phase ?? 0) - (b.phase ?? 0) || a.wave - b.wave;
}

function withLastingOutcome(target: DesiredObject): DesiredObject {
  const spec = specOf(target.object);
  const ttl = spec["ttlSecondsAfterFinished"];
  if (typeof ttl !== "number" || ttl >= minAwaitedTtlSeconds) return target;
  const object = {
    ...target.object,
    spec: { ...spec, ttlSecondsAfterFinished: minAwaitedTtlSeconds },
  };
  return { ...target, object };
}

/** Server-side apply removes a key from a Secret only if it was applied under `data`. */
export function encodeStringData(secret: KubeObject): KubeObject {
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

/** Classes precede claims, and pods start after everything that they may refer to. */
function stageOf(target: DesiredObject, namespace: string): number {
  if (toObjectName(target, namespace).namespace === "") return 0;
  // A route is public until its Gateway exists.
  if (target.kind === "Gateway") return 1;
  return workloadKinds.includes(target.kind) ? 3 : 2;
}

function define(object: KubeObject, digest: string, directives: Directives): Definition {
  const { replicas, suspend, paused, ttlSecondsAfterFinished: ttl } = specOf(object);
  const { isKept, isCreateOnly, isUnwatched, phase } = directives;
  const isTransient = typeof ttl === "number" || phase !== undefined || isCreateOnly || isUnwatched;
  return {
    digest,
    ...(object.kind !== "Secret" && { content: fingerprint(object) }),
    ...(typeof replicas === "number" && { replicas }),
    ...((suspend ?? paused) === true && { isSuspended: true }),
    ...(isTransient && { isTransient }),
    ...(isKept && { isKept }),
  };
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
