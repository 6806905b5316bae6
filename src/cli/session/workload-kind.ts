// Checks a service against the kind that a kubectl-style argument gave it.

import type { ApiClient } from "../../api/client/client.ts";
import type { ServiceView } from "../../api/contract/index.ts";
import { workloadKindOf } from "../../model/spec/service-queries.ts";
import { CliError } from "./cli-error.ts";

const spellings = {
  Deployment: /^deploy/,
  StatefulSet: /^(?:statefulset|sts)/,
  DaemonSet: /^(?:daemonset|ds)/,
  ReplicaSet: /^(?:replicaset|rs)/,
  Job: /^job/,
  CronJob: /^(?:cronjob|cj)/,
  Pod: /^po/,
  Service: /^(?:service|svc)/,
};

/**
 * Returns the service if it is of that kind, or else the workload of that kind which shares its name.
 *
 * @throws CliError `usage` if there is neither
 */
export async function requireKind(
  { client, signal }: { readonly client: ApiClient; readonly signal: AbortSignal },
  service: ServiceView,
  word: string,
): Promise<ServiceView> {
  const kind = Object.entries(spellings).find(([, pattern]) => pattern.test(word))?.[0] ?? word;
  if (kindsOf(service).includes(kind)) return service;
  const { namespace, name, spec } = service;
  const all = await client.call("listServices", { query: { namespace }, signal });
  const namesake = all.find(({ spec: { owner } }) => owner?.kind === kind && owner.name === name);
  if (namesake !== undefined) return namesake;
  const actual = workloadKindOf(spec);
  const what = spec.owner ? actual : `Compose service that counts as a ${actual}`;
  throw new CliError(
    "usage",
    `${namespace}/${name} is a ${what}, not a ${kind}. Correct the kind or the name. See: skein ls`,
  );
}

/** Compose has one kind of replicated service, and no separate objects for its pods and address. */
function kindsOf({ spec }: ServiceView): readonly string[] {
  const kind = workloadKindOf(spec);
  if (spec.owner !== undefined) return [kind];
  return [kind, "Pod", "Service", ...(kind === "Deployment" ? ["StatefulSet", "ReplicaSet"] : [])];
}
