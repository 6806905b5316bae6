// Builds workloads, and reads them back as clients do.

import type { FakeClusterOptions } from "../../../scheduler/fake-cluster.ts";
import type { Document, KubeHarness } from "../harness.ts";

/** The name of an image, such as `hangs:1`, says how its pods behave. */
export const behaviourOf: NonNullable<FakeClusterOptions["behaviourOf"]> = (image) =>
  (["hangs", "fails", "completes"] as const).find((each) => image.startsWith(each)) ?? "serves";

export function template(container: object = {}, spec: object = {}): Document {
  const containers = [{ name: "app", image: "web:1", ...container }];
  return { metadata: { labels: { app: "web" } }, spec: { containers, ...spec } };
}

export function workload(kind: string, spec: object = {}, metadata: object = {}): Document {
  return {
    apiVersion: "apps/v1",
    kind,
    metadata: { name: "web", ...metadata },
    spec: { selector: { matchLabels: { app: "web" } }, template: template(), ...spec },
  };
}

export function pod(container: object = {}, spec: object = {}): Document {
  return { apiVersion: "v1", kind: "Pod", ...template(container, spec), metadata: { name: "web" } };
}

export function job(spec: object = {}, image = "completes:1"): Document {
  const own = { template: template({ image }, { restartPolicy: "Never" }), ...spec };
  return { apiVersion: "batch/v1", kind: "Job", metadata: { name: "web" }, spec: own };
}

export function cronJob(spec: object = {}): Document {
  return {
    ...job(),
    kind: "CronJob",
    spec: { schedule: "* * * * ?", jobTemplate: { spec: job().spec }, ...spec },
  };
}

export function patch(api: KubeHarness, object: Document, body: object) {
  return api.request("PATCH", api.pathOf(object), {
    body,
    contentType: "application/strategic-merge-patch+json",
  });
}

/** The cells `from` to `to` of each row of `kubectl get KIND`. */
export async function rows(
  api: KubeHarness,
  kind: string,
  from: number,
  to: number,
): Promise<string[]> {
  const accept = "application/json;as=Table;v=v1;g=meta.k8s.io";
  const { body } = await api.request("GET", api.pathOf({ kind }), { accept });
  return body.rows.map(({ cells }: Document) => cells.slice(from, to + 1).join(" "));
}

export function reasons({ status }: Document): string[] {
  return (status.conditions ?? []).map(({ reason }: Document) => reason);
}

export function taskIds({ cluster }: KubeHarness): string[] {
  return [...cluster.state.tasks.values()].flatMap(({ id, desired }) =>
    desired === "running" ? id : [],
  );
}
