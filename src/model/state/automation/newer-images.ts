// Which services follow a registry's tag, and which of them have a newer image.

import { serviceKey } from "../../../lib/index.ts";
import { isDatabase } from "../../spec/database.ts";
import {
  awaitedJobsOf,
  containersOf,
  isJobMode,
  neverPulls,
  refreshAfterMs,
  type ServiceSpec,
  type TaskTemplate,
  withoutPin,
} from "../../spec/index.ts";
import { isHalted } from "../../spec/service-queries.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { imagesOf } from "../image-prefetch.ts";
import type { TagStatus } from "./image-updates.ts";
import { automationsOf, findAutomation } from "./records.ts";
import { namespaceOfSource } from "./source-grant.ts";
import { composeKind } from "./source-inventory.ts";

/** Each check is a request to the registry and an entry in the Raft log. */
export const minUpdateIntervalMs = 60_000;

export type FollowedImage = {
  readonly service: Service;
  /** Finds another service of its project by name. */
  readonly findPeer: (name: string) => Service | undefined;
  readonly spec: ServiceSpec;
  /** As deployed, with its digest. */
  readonly image: string;
  readonly tag: string;
  readonly digest: string;
  /** The least time between two automatic updates. Undefined if there are none. */
  readonly updateIntervalMs: number | undefined;
};

export type NewerImage = {
  /** The tag with its new digest. */
  readonly image: string;
  readonly update: "manual" | "automatic" | "refused" | "failed";
};

export function followsTag(spec: ServiceSpec): boolean {
  return isRunning(spec) && containersOf(spec.template).some((each) => isPulled(each.template));
}

export function listFollowedImages(state: ClusterState, service: Service): FollowedImage[] {
  const { spec } = service;
  if (!isRunning(spec)) return [];
  const mayUpdate = spec.autoUpdate && !isNeverUpdated(state, spec);
  return containersOf(spec.template)
    .filter(({ template }) => isPulled(template))
    .map(({ template: { image, pullPolicy } }) => {
      const intervalMs = mayUpdate ? refreshAfterMs(pullPolicy) : undefined;
      return {
        service,
        findPeer: (name) => state.services.get(serviceKey(spec.namespace, name)),
        spec,
        image,
        tag: withoutPin(image),
        digest: image.slice(image.indexOf("@") + 1),
        updateIntervalMs: intervalMs ? Math.max(intervalMs, minUpdateIntervalMs) : undefined,
      };
    });
}

/** Whether automatic updates leave a service or job alone, whatever it asks for. */
export function isNeverUpdated(state: ClusterState, spec: ServiceSpec): boolean {
  return isDatabase(spec.template) || isFromSource(state, spec);
}

export function findNewerImage(
  followed: FollowedImage,
  { latest, failed, refused }: Partial<TagStatus> = {},
): NewerImage | undefined {
  const { tag, digest, updateIntervalMs } = followed;
  if (!latest?.outdated.includes(digest)) return undefined;
  const image = `${tag}@${latest.digest}`;
  // A failure holds back the automatic updates of a whole tag. Other services may not have tried it.
  if (updateIntervalMs === undefined)
    return { image, update: wentBackFrom(followed, image) ? "failed" : "manual" };
  if (failed?.includes(latest.content)) return { image, update: "failed" };
  return { image, update: refused === latest.content ? "refused" : "automatic" };
}

/**
 * Whether the service has left `newerImage` for the image that it runs, because it or its migration
 * failed, or because a user went back. The failure of an unrelated service says nothing about it.
 */
export function wentBackFrom(followed: FollowedImage, newerImage: string): boolean {
  const { service, image, findPeer } = followed;
  if (imagesOf(service.spec.template).has(newerImage)) return false;
  const revisionsWith = (wanted: string) =>
    [...service.templates]
      .filter(([, template]) => imagesOf(template).has(wanted))
      .map(([number]) => number);
  // If the other image only came before the running one, its publisher has moved the tag back.
  const last = Math.max(...revisionsWith(newerImage));
  if (last <= Math.min(...revisionsWith(image))) return false;
  const failed = service.revisions?.find(({ revision }) => revision > last)?.failedService;
  if (failed === undefined || awaitedJobsOf(service.spec).includes(failed)) return true;
  const templates = [...(findPeer(failed)?.templates.values() ?? [])];
  return templates.some((template) => imagesOf(template).has(newerImage));
}

/** One for each of the service's containers that has a newer image. */
export function listNewerImages(state: ClusterState, service: Service): NewerImage[] {
  const tags = findAutomation(state, "imageUpdates", service.spec.namespace)?.status?.tags;
  if (tags === undefined) return [];
  const statusOf = ({ tag }: FollowedImage) => tags.find((each) => each.tag === tag);
  return listFollowedImages(state, service)
    .map((followed) => findNewerImage(followed, statusOf(followed)))
    .filter((newer) => newer !== undefined);
}

/** A job runs again only if it has a schedule. */
function isRunning(spec: ServiceSpec): boolean {
  const { mode, schedule, autoscale } = spec;
  if (isHalted(spec)) return false;
  if (isJobMode(mode)) return schedule !== undefined;
  return mode.kind !== "replicated" || mode.replicas > 0 || autoscale !== undefined;
}

function isPulled({ image, pullPolicy }: Pick<TaskTemplate, "image" | "pullPolicy">): boolean {
  return image.includes("@sha256:") && !neverPulls(pullPolicy);
}

function isFromSource(state: ClusterState, { namespace, name }: ServiceSpec): boolean {
  return automationsOf(state, "source")
    .filter((source) => namespaceOfSource(source) === namespace)
    .flatMap(({ status }) => status?.inventory?.resources ?? [])
    .some((entry) => entry.kind === composeKind && entry.name === name);
}
