// Release 0.6 took any program on port 9200 for Elasticsearch. The restore of a backup of its state
// opens no port, so such a port stays private until its next deploy.

import { mayBeSearchServer } from "../../spec/database.ts";
import { coversTarget } from "../../spec/network/port-claims.ts";
import type { ServiceSpec } from "../../spec/service-spec.ts";
import type { SavedObject } from "../objects/object-commands.ts";

const searchPort = 9200;

export function keepSpecPrivate(spec: ServiceSpec): ServiceSpec {
  const { ports, template } = spec;
  const hasPort = [...ports, ...template.hostPorts].some((port) => coversTarget(port, searchPort));
  return hasPort && !mayBeSearchServer(template) ? { ...spec, keeps9200Private: true } : spec;
}

export function keepObjectPrivate(saved: SavedObject): SavedObject {
  const { record, spec } = saved;
  if (spec !== undefined) return { ...saved, spec: keepSpecPrivate(spec) };
  if (record?.type !== "frontend") return saved;
  const hasPort = record.ports.some(({ port, target }) => [port, target].includes(searchPort));
  return hasPort ? { ...saved, record: { ...record, keeps9200Private: true } } : saved;
}
