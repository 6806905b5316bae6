// Fetches the names of services, nodes and other objects from the cluster for shell completion.

import { isClusterVolume } from "../commands/cluster/is-cluster-volume.ts";
import type { Session } from "../session/session.ts";

type NameSource = (session: Session, typed: string) => Promise<readonly string[]>;

const namesOf = (views: readonly { readonly name: string }[]) => views.map(({ name }) => name);

/** Offers short names if they are unambiguous, and otherwise `namespace/name`. */
const services: NameSource = async (session, typed) => {
  const { client, namespace, signal } = session;
  const all = await client.call("listServices", { query: { namespace }, signal });
  const byName = Map.groupBy(all, ({ name }) => name);
  const project = byName.size < all.length ? await session.project?.() : undefined;
  const keyOf = (service: (typeof all)[number]) => `${service.namespace}/${service.name}`;
  const shortest = all.map((service) =>
    byName.get(service.name)?.length === 1 || service.namespace === project
      ? service.name
      : keyOf(service),
  );
  const isBare = (name: string) => !name.includes("/") && name.startsWith(typed);
  return shortest.some(isBare) ? shortest : all.map(keyOf);
};

const namespaces: NameSource = async ({ client, signal }) =>
  (await client.call("listNamespaces", { signal })).map(({ namespace }) => namespace);

const values =
  (kind: "config" | "secret"): NameSource =>
  async ({ client, signal }) =>
    namesOf(await client.call("listValues", { query: { kind }, signal }));

/** Name sources by help placeholder. For a plain `NAME`, the key is its flag or parent command. */
export const liveNames: Readonly<Record<string, NameSource>> = {
  SERVICE: services,
  OBJECT: services,
  SCREEN: services,
  NODE: async ({ client, signal }) => namesOf(await client.call("listNodes", { signal })),
  LIST: async () => ["tasks", "services", "nodes", "routes"],
  VOLUME: async ({ client, signal }) =>
    namesOf((await client.call("listVolumes", { signal })).volumes.filter(isClusterVolume)),
  NAMESPACE: namespaces,
  NS: namespaces,
  source: async ({ client, signal }) =>
    (await client.call("listSources", { signal })).map(({ name }) => name),
  "--namespace": namespaces,
  "--project-name": namespaces,
  secret: values("secret"),
  "config-file": values("config"),
  job: services,
  cron: services,
};
