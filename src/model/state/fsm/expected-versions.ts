import type { ServiceKey } from "../../../lib/index.ts";
import { describeDifference } from "../../spec/index.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { replicasOf } from "../scaling.ts";
import type { ExpectedVersions } from "./command.ts";

const maxToldDifferences = 5;

/**
 * Checks a service against its expected versions (optimistic concurrency). On a conflict, returns a
 * message that says what changed.
 */
export function unexpectedChange(
  { services }: ClusterState,
  key: ServiceKey,
  expected: ExpectedVersions | undefined,
): string | undefined {
  const service = services.get(key);
  const seen = expected?.[key] ?? [0];
  if (expected === undefined || seen.includes(service?.version ?? 0)) return;
  if (service === undefined) return `${key} was removed in the meantime.`;
  const { revision, version } = service;
  const since = `${key} was changed in the meantime: it is now at revision ${revision} (log index ${version}).`;
  return `${since} ${whatChanged(service, Math.max(...seen))}`.trimEnd();
}

/** Only templates have a history, so other fields are reported with their current value. */
function whatChanged(service: Service, seen: number): string {
  const { spec, revisions = [], templates, rollout } = service;
  if (seen === 0) return "It did not exist before.";
  const then = revisions.findLast(({ index }) => index <= seen);
  const template = then && templates.get(then.revision);
  const lines = template === undefined ? [] : describeDifference({ ...spec, template }, spec);
  const more = lines.length - maxToldDifferences;
  const news = [...lines.slice(0, maxToldDifferences), ...(more > 0 ? [`${more} more`] : [])];
  const present = [
    ...(spec.mode.kind === "replicated" ? [`replicas ${replicasOf(service)}`] : []),
    ...(spec.isStopped ? ["stopped"] : []),
    ...(rollout === "normal" ? [] : [`rollout ${rollout.replace("_", " ")}`]),
  ];
  return [
    ...(news.length > 0 ? [`Changes: ${news.join(", ")}.`] : []),
    ...(present.length > 0 ? [`Now: ${present.join(", ")}.`] : []),
  ].join(" ");
}
