// ResourceQuota, which sets the native quota of its namespace.

import type { IResourceQuota } from "kubernetes-models/v1/ResourceQuota";
import type { RecordOf } from "../../../model/state/objects/records.ts";
import { computeNamespaceUsage } from "../../../model/state/quota.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import { formatCpu, formatMemory, parseQuantity } from "../quantity.ts";
import type { Resource } from "../resource.ts";

type Limits = RecordOf<"quota">["limits"];
type Amount = { readonly key: keyof Limits; readonly scale: number; format(value: number): string };

const cpu: Amount = { key: "cpuMillis", scale: 1_000, format: formatCpu };
const memory: Amount = { key: "memoryBytes", scale: 1, format: formatMemory };
const pods: Amount = { key: "tasks", scale: 1, format: String };
const amounts = new Map(
  Object.entries({
    cpu,
    "requests.cpu": cpu,
    memory,
    "requests.memory": memory,
    pods,
    "count/pods": pods,
  }),
);

export const resourceQuotaResource: Resource<IResourceQuota> = {
  group: "",
  version: "v1",
  kind: "ResourceQuota",
  plural: "resourcequotas",
  shortNames: ["quota"],
  isNamespaced: true,
  columns: [
    nameColumn,
    {
      name: "Request",
      cell: ({ status }) =>
        Object.entries(status?.hard ?? {})
          .map(([name, limit]) => `${name}: ${status?.used?.[name]}/${limit}`)
          .join(", "),
    },
    ageColumn,
  ],
  stored: {
    compile: ({ spec }, { findings }) => {
      const limits: Limits = {};
      for (const [name, quantity] of Object.entries(spec?.hard ?? {})) {
        const [path, amount] = [`spec.hard[${name}]`, amounts.get(name)];
        const value = Math.round((parseQuantity(quantity) ?? -1) * (amount?.scale ?? 1));
        if (value < 0 || !Number.isSafeInteger(value))
          findings.invalid(path, quantity, "use an amount from 0");
        else if (amount) limits[amount.key] = Math.min(value, limits[amount.key] ?? value);
        else
          findings.forbidden(
            path,
            "Skein would not enforce it. Limit requests.cpu, requests.memory or pods",
          );
      }
      return { record: { type: "quota", limits } };
    },
    inputs: (_, { state }) => [state.services, state.nodes.size],
    present: (document, { namespace }, { state }) => {
      const { hard = {} } = document.spec ?? {};
      const usage = computeNamespaceUsage(state.services, namespace, state.nodes.size);
      const used = [...amounts]
        .filter(([name]) => name in hard)
        .map(([name, { key, format }]) => [name, format(usage[key])]);
      return { ...document, status: { hard, used: Object.fromEntries(used) } };
    },
  },
};
