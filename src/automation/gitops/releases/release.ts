// The content of a revision, as Helm stores and prints it.

import { z } from "zod";
import { ApiError } from "../../../api/contract/problem.ts";
import {
  type KubeObject,
  nameOf,
  namespaceOf,
  withMetadata,
} from "../../../features/kubernetes/object.ts";
import type { ReleaseName } from "./revisions.ts";

const values = z.record(z.string(), z.unknown()).nullish();
const dependency = z.looseObject({ name: z.string() });

/** Only what Skein reads. The rest is kept as it is. */
export const releaseSchema = z.looseObject({
  namespace: z.string(),
  info: z.looseObject({ status: z.string(), description: z.string().optional() }),
  chart: z.looseObject({
    metadata: z.looseObject({ name: z.string(), dependencies: z.array(dependency).optional() }),
    values,
  }),
  /** The values that override the chart's. */
  config: values,
  manifest: z.string().default(""),
  hooks: z.array(z.looseObject({ path: z.string(), manifest: z.string() })).default([]),
});

export type Release = z.infer<typeof releaseSchema>;

export const releaseAnnotation = "meta.helm.sh/release-name";

/** Helm renders for the namespace in the previous revision, which others may have edited. */
export function checkReleaseNamespace({ namespace }: Release, name: ReleaseName): void {
  if (namespace === name.namespace) return;
  throw new ApiError(
    "conflict",
    `The release ${name.release} is stored in ${name.namespace}, but names the namespace ${namespace}. Restore its Secrets.`,
  );
}

/** The events for which an object is a hook, such as `pre-upgrade`. */
export function hookEventsOf({ metadata }: KubeObject): readonly string[] {
  const events = String(metadata?.annotations?.["helm.sh/hook"] ?? "");
  return events.toLowerCase().match(/[^\s,]+/g) ?? [];
}

/** Helm adds these marks to what it applies, but not to the manifest that it stores. */
export function withOwnership(object: KubeObject, { namespace, release }: ReleaseName): KubeObject {
  return withMetadata(object, {
    labels: { ...object.metadata?.labels, "app.kubernetes.io/managed-by": "Helm" },
    annotations: {
      ...object.metadata?.annotations,
      [releaseAnnotation]: release,
      "meta.helm.sh/release-namespace": namespace,
    },
  });
}

/** Tells the objects of a release apart. One without a namespace gets that of the release. */
export function keyOf(object: KubeObject, { namespace }: ReleaseName): string {
  return `${object.kind}/${namespaceOf(object) || namespace}/${nameOf(object)}`;
}
