// Decides whether a service may be a client of a database.

import { serviceKey } from "../../../lib/index.ts";
import { isDatabase } from "../../spec/database.ts";
import { refersTo } from "../../spec/host-references.ts";
import type { ServiceSpec } from "../../spec/index.ts";
import { networksOf, podAttachments } from "../../spec/network/network-names.ts";
import type { ClusterState } from "../cluster-state.ts";

/**
 * A host name is often in a secret, a file or the image. So within the namespace, every service that
 * can reach the database counts, except for other databases.
 */
export function mayConnect(
  state: ClusterState,
  client: ServiceSpec,
  database: ServiceSpec,
): boolean {
  const shared = networksOf(client).intersection(networksOf(database));
  if (client.namespace === database.namespace) {
    const isDependent = client.dependsOn?.some(({ service }) => service === database.name) ?? false;
    const isBystander = shared.size === 0 || isDatabase(client.template);
    return isDependent || refersTo(client, database) || !isBystander;
  }
  const { environment, command = [] } = client.template;
  const hosts = [...command, ...Object.values(environment)].flatMap((text) =>
    text.split(/[^\w.-]+/),
  );
  const isQualified = hosts.some((host) => {
    const [name = "", namespace] = host.split(".");
    return name.startsWith(database.name) && namespace === database.namespace;
  });
  // All pods have one network in common, on which short names do not resolve.
  const hasNetwork = [...shared].some((network) => network !== podAttachments[0]?.name);
  const hasOwn = state.services.has(serviceKey(client.namespace, database.name));
  return isQualified || (hasNetwork && !hasOwn && refersTo(client, database));
}
