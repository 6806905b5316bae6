// Release 0.6 took any program on port 9200 for Elasticsearch. An upgrade opens no port, so such a
// port stays private until a deploy replaces the spec or record that publishes it.

import type { ServiceKey } from "../../../lib/index.ts";
import { editMap } from "../../../lib/persistent-map.ts";
import type { ClusterState } from "../cluster-state.ts";
import { frontendKey } from "../frontends/frontend.ts";
import { recordsOf } from "../objects/stored-object.ts";
import { exposureOf } from "./exposure.ts";

/** For the raise of the cluster version. Marks the owners of the ports that it would open. */
export function keepPort9200Private(before: ClusterState, rules: number): ClusterState {
  const raised = { ...before, rules };
  const count = (state: ClusterState, key: ServiceKey) =>
    exposureOf(state, key).ports.filter(({ limit }) => limit?.kind === "database").length;
  const wouldOpen = (key: ServiceKey) => count(raised, key) < count(before, key);
  const services = editMap(before.services);
  for (const [key, service] of before.services) {
    if (wouldOpen(key))
      services.set(key, { ...service, spec: { ...service.spec, keeps9200Private: true } });
  }
  const marked = { ...before, services: services.finish() };
  if (before.objects === undefined) return marked;
  const objects = editMap(before.objects);
  for (const [key, frontend] of recordsOf(before, "frontend")) {
    if (wouldOpen(frontendKey(frontend.namespace, frontend.name)))
      objects.set(key, { ...frontend, record: { ...frontend.record, keeps9200Private: true } });
  }
  return { ...marked, objects: objects.finish() };
}
