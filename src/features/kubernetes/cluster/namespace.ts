// Namespaces: the stored ones, the built-in ones, and those of Compose projects.

import type { INamespace } from "kubernetes-models/v1/Namespace";
import { groupIndex } from "../../../lib/map-index.ts";
import { deriveUuid } from "../../../lib/text-hash.ts";
import type { ClusterState, Service } from "../../../model/state/index.ts";
import {
  builtInNamespaces,
  findNamespaceObject,
  namespacesWithObjects,
  objectsInNamespace,
  recordsOf,
} from "../../../model/state/objects/stored-object.ts";
import { checkSecurityLabels } from "../admission/pod-security.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import { escapeName, nameOf } from "../object.ts";
import type { RequestContext, Resource } from "../resource.ts";
import { notFound, objectError } from "../status.ts";
import { formatTime } from "../time.ts";
import { clusterCreatedAtMs } from "./facts.ts";

const nameLabel = "kubernetes.io/metadata.name";

const composeServices = groupIndex(
  ({ spec }: Service) => (spec.owner ? [] : [escapeName(spec.namespace)]),
  (a, b) => a.createdAtMs - b.createdAtMs,
);

/** Every namespace, with the time of its creation. */
export function listNamespaces(state: ClusterState): ReadonlyMap<string, number> {
  const times = new Map<string, number>();
  for (const name of [...builtInNamespaces, ...namespacesWithObjects(state)])
    times.set(name, clusterCreatedAtMs({ state }));
  for (const [name, [oldest]] of composeServices(state.services))
    if (oldest && !builtInNamespaces.includes(name)) times.set(name, oldest.createdAtMs);
  for (const each of recordsOf(state, "namespace").values()) times.set(each.name, each.createdAtMs);
  return times;
}

/** Throws unless objects can be created in the namespace. */
export function checkNamespaceExists(state: ClusterState, name: string): void {
  const project = composeServices(state.services).get(name)?.[0]?.spec.namespace;
  if (project !== undefined && project !== name)
    throw objectError(
      "Forbidden",
      namespaceResource,
      name,
      `stands for the Compose project ${project}, whose name Kubernetes does not allow. Use another namespace`,
    );
  if (project || builtInNamespaces.includes(name) || findNamespaceObject(state, name)) return;
  if (objectsInNamespace(state, name).size === 0) throw notFound(namespaceResource, name);
}

function checkDelete(object: INamespace, { view }: RequestContext): void {
  const name = nameOf(object);
  if (builtInNamespaces.includes(name))
    throw objectError(
      "Forbidden",
      namespaceResource,
      name,
      "is built in. Delete the objects in it instead",
    );
  const namespace = composeServices(view.state.services).get(name)?.[0]?.spec.namespace;
  if (namespace !== undefined)
    throw objectError(
      "Conflict",
      namespaceResource,
      name,
      `has Compose services. Remove them first. See: skein ls -n ${namespace}`,
    );
}

export const namespaceResource: Resource<INamespace> = {
  group: "",
  version: "v1",
  kind: "Namespace",
  plural: "namespaces",
  shortNames: ["ns"],
  isNamespaced: false,
  columns: [nameColumn, { name: "Status", cell: ({ status }) => status?.phase ?? "" }, ageColumn],
  selectableFields: ["status.phase"],
  stored: {
    nameRule: "dnsLabel",
    setDefaults: setNameLabel,
    prepare: (object) => {
      setNameLabel(object);
      object.spec = { finalizers: ["kubernetes"] };
    },
    validate: checkSecurityLabels,
    compile: () => ({ record: { type: "namespace" } }),
    checkDelete,
    present: (document, { deletedAtMs }) => ({
      ...document,
      status: { phase: deletedAtMs === undefined ? "Active" : "Terminating" },
    }),
  },
  derived: {
    isStoredOnUpdate: true,
    groups: ({ state }) =>
      [...listNamespaces(state)].map(([name, createdAtMs]) => ({
        key: name,
        inputs: [createdAtMs],
        build: (): INamespace[] => [
          {
            apiVersion: "v1",
            kind: "Namespace",
            metadata: {
              name,
              uid: deriveUuid(`${state.clusterId}/${name}`),
              creationTimestamp: formatTime(createdAtMs),
              labels: { [nameLabel]: name },
            },
            spec: { finalizers: ["kubernetes"] },
            status: { phase: "Active" },
          },
        ],
      })),
    delete: async (object, _, context) => {
      checkDelete(object, context);
      const name = { kind: "Namespace", namespace: "", name: nameOf(object) };
      await context.submit({
        kind: "delete_object",
        object: name,
        basedOn: 0,
        nowMs: context.nowMs,
      });
    },
  },
};

function setNameLabel({ metadata }: INamespace): void {
  if (metadata?.name) metadata.labels = { ...metadata.labels, [nameLabel]: metadata.name };
}
