import type { IConfigMap } from "kubernetes-models/v1/ConfigMap";
import { onAbort } from "../../../lib/async.ts";
import { deriveUuid } from "../../../lib/text-hash.ts";
import { apiAuthoritySet } from "../../../model/state/accounts/accounts.ts";
import type { ValueSets } from "../../secrets/value-sets.ts";
import { listNamespaces } from "../cluster/namespace.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import type { DerivedKind, Resource } from "../resource.ts";
import { formatTime } from "../time.ts";
import { dataColumn, storeContent, validateContent } from "./content.ts";

export type ValueDeps = {
  readonly valueSets: ValueSets;
  /** The CA certificate with which this node's pods verify the API. */
  readonly readApiAuthority: () => Promise<string>;
};

export function createConfigMapResource(deps: ValueDeps): Resource<IConfigMap> {
  return {
    group: "",
    version: "v1",
    kind: "ConfigMap",
    plural: "configmaps",
    shortNames: ["cm"],
    isNamespaced: true,
    columns: [nameColumn, dataColumn, ageColumn],
    readOnlyReason: "each node fills it with its own certificate. Use another name",
    stored: { validate: validateContent, ...storeContent<IConfigMap>(deps.valueSets) },
    derived: deriveAuthorities(deps),
  };
}

function deriveAuthorities({ readApiAuthority }: ValueDeps): DerivedKind<IConfigMap> {
  const { name } = apiAuthoritySet;
  let certificate = "";
  return {
    follow: async (onChange, signal) => {
      certificate = await readApiAuthority();
      onChange();
      await new Promise<void>((resolve) => onAbort(signal, resolve));
    },
    groups: ({ state }) =>
      [...listNamespaces(state)].map(([namespace, createdAtMs]) => ({
        key: namespace,
        inputs: [createdAtMs],
        build: (): IConfigMap[] => {
          const uid = deriveUuid(`${state.clusterId}/${namespace}/${name}`);
          const metadata = { name, namespace, uid, creationTimestamp: formatTime(createdAtMs) };
          return [
            { apiVersion: "v1", kind: "ConfigMap", metadata, data: { "ca.crt": certificate } },
          ];
        },
      })),
    // Every namespace has it, but `kubectl delete configmap --all` must succeed.
    delete: async () => undefined,
  };
}
