// Release 0.6 took any program on port 9200 for Elasticsearch. An upgrade opens no port, so such a
// port stays private until a deploy replaces the spec or record that publishes it.

import { editMap } from "../../../lib/persistent-map.ts";
import type { ClusterState } from "../cluster-state.ts";
import { recordsOf } from "../objects/stored-object.ts";
import { listLimitedFrontendPorts, listLimitedPorts } from "./private-ports.ts";

/** For the raise of the cluster version. Marks the owners of the ports that it would open. */
export function keepPort9200Private(before: ClusterState, rules: number): ClusterState {
  const raised = { ...before, rules };
  const services = editMap(before.services);
  for (const [key, service] of before.services) {
    if (listLimitedPorts(raised, service).length < listLimitedPorts(before, service).length)
      services.set(key, { ...service, spec: { ...service.spec, keeps9200Private: true } });
  }
  const marked = { ...before, services: services.finish() };
  if (before.objects === undefined) return marked;
  const objects = editMap(before.objects);
  for (const [key, frontend] of recordsOf(before, "frontend")) {
    const count = (state: ClusterState) => listLimitedFrontendPorts(state, frontend).length;
    if (count(raised) < count(before))
      objects.set(key, { ...frontend, record: { ...frontend.record, keeps9200Private: true } });
  }
  return { ...marked, objects: objects.finish() };
}
