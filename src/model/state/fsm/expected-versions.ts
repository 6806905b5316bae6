import type { ServiceKey } from "../../../lib/index.ts";
import { formatSpecDiff } from "../../spec/index.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { desiredReplicas } from "../scaling.ts";
import type { ExpectedVersions } from "./command.ts";

const maxListedChanges = 5;

/**
 * Checks a service against its expected versions (optimistic concurrency). On a conflict, returns a
 * message that says what changed.
 */
export function checkExpectedVersion(
  { services }: ClusterState,
  key: ServiceKey,
  expected: ExpectedVersions | undefined,
): string | undefined {
  const service = services.get(key);
  const seen = expected?.[key] ?? [0];
  if (expected === undefined || seen.includes(service?.version ?? 0)) return;
  if (service === undefined) return `${key} was removed in the meantime.`;
  const { revision, version } = service;
  const summary = `${key} was changed in the meantime: it is now at revision ${revision} (log index ${version}).`;
  return `${summary} ${describeChanges(service, Math.max(...seen))}`.trimEnd();
}

/** Makes the services that are as expected in one state count as such in another. */
export function translateVersions(
  expected: ExpectedVersions,
  { from, to }: { readonly from: ClusterState; readonly to: ClusterState },
): ExpectedVersions {
  const translate = (key: ServiceKey, version: number) =>
    version === from.services.get(key)?.version ? (to.services.get(key)?.version ?? 0) : version;
  const entries = Object.entries(expected).map(([key, versions]) => [
    key,
    versions.map((version) => translate(key as ServiceKey, version)),
  ]);
  return Object.fromEntries(entries);
}

/** Only templates have a history, so other fields are reported with their current value. */
function describeChanges(service: Service, seen: number): string {
  const { spec, revisions = [], templates, rollout } = service;
  if (seen === 0) return "It did not exist before.";
  const seenRevision = revisions.findLast(({ index }) => index <= seen);
  const template = seenRevision && templates.get(seenRevision.revision);
  const lines = template === undefined ? [] : formatSpecDiff({ ...spec, template }, spec);
  const more = lines.length - maxListedChanges;
  const changes = [...lines.slice(0, maxListedChanges), ...(more > 0 ? [`${more} more`] : [])];
  const current = [
    ...(spec.mode.kind === "replicated" ? [`replicas ${desiredReplicas(service)}`] : []),
    ...(spec.isStopped ? ["stopped"] : []),
    ...(rollout === "normal" ? [] : [`rollout ${rollout.replace("_", " ")}`]),
  ];
  return [
    ...(changes.length > 0 ? [`Changes: ${changes.join(", ")}.`] : []),
    ...(current.length > 0 ? [`Now: ${current.join(", ")}.`] : []),
  ].join(" ");
}
