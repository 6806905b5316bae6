import type { IServiceAccount } from "kubernetes-models/v1/ServiceAccount";
import { deriveUuid } from "../../../lib/text-hash.ts";
import { listNamespaces } from "../cluster/namespace.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import type { Resource } from "../resource.ts";
import { formatTime } from "../time.ts";

export const serviceAccountResource: Resource<IServiceAccount> = {
  group: "",
  version: "v1",
  kind: "ServiceAccount",
  plural: "serviceaccounts",
  shortNames: ["sa"],
  isNamespaced: true,
  columns: [nameColumn, { name: "Secrets", cell: ({ secrets = [] }) => secrets.length }, ageColumn],
  stored: {
    compile: ({ automountServiceAccountToken: mountsToken, imagePullSecrets }) => ({
      record: {
        type: "account",
        ...(mountsToken !== undefined && { mountsToken }),
        ...(imagePullSecrets && {
          pullSecrets: imagePullSecrets.flatMap(({ name }) => name || []),
        }),
      },
    }),
  },
  derived: {
    isStoredOnUpdate: true,
    groups: ({ state }) =>
      [...listNamespaces(state)].map(([namespace, createdAtMs]) => ({
        key: namespace,
        inputs: [createdAtMs],
        build: (): IServiceAccount[] => {
          const uid = deriveUuid(`${state.clusterId}/${namespace}/default`);
          const metadata = {
            name: "default",
            namespace,
            uid,
            creationTimestamp: formatTime(createdAtMs),
          };
          return [{ apiVersion: "v1", kind: "ServiceAccount", metadata }];
        },
      })),
    // Every namespace has one, so deleting it only drops what was stored.
    delete: async () => undefined,
  },
};
