// ResourceQuota, which sets the native quota of its namespace and meters its objects.

import type { IResourceQuota } from "kubernetes-models/v1/ResourceQuota";
import { measureUsage } from "../../../model/state/objects/metered-quota.ts";
import type { QuotaMeter, RecordOf } from "../../../model/state/objects/records.ts";
import { objectsInNamespace } from "../../../model/state/objects/stored-object.ts";
import { computeNamespaceUsage } from "../../../model/state/quota.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import type { Findings } from "../findings.ts";
import { formatCpu, formatMemory, parseQuantity } from "../quantity.ts";
import type { Column, Resource } from "../resource.ts";

type Quota = Required<RecordOf<"quota">>;
type Amount = {
  /** A key of the native quota, or a meter. */
  readonly source: keyof Quota["limits"] | QuotaMeter;
  readonly scale: number;
  format(value: number): string;
};
type Amounts = ReadonlyMap<string, Amount>;

const cpu = (source: Amount["source"]): Amount => ({ source, scale: 1_000, format: formatCpu });
const bytes = (source: Amount["source"]): Amount => ({ source, scale: 1, format: formatMemory });
const count = (source: Amount["source"]): Amount => ({ source, scale: 1, format: String });

const fixedAmounts = {
  cpu: cpu("cpuMillis"),
  "requests.cpu": cpu("cpuMillis"),
  "limits.cpu": cpu({ kind: "limits", of: "cpuMillis" }),
  memory: bytes("memoryBytes"),
  "requests.memory": bytes("memoryBytes"),
  "limits.memory": bytes({ kind: "limits", of: "memoryBytes" }),
  "requests.storage": bytes({ kind: "claimed-bytes" }),
  pods: count("tasks"),
  "count/pods": count("tasks"),
  "services.nodeports": count({ kind: "node-ports" }),
  "services.loadbalancers": count({ kind: "load-balancers" }),
};

const type = { group: "", version: "v1", kind: "ResourceQuota", plural: "resourcequotas" };

/** `others` are the kinds whose objects a quota can count. */
export function createQuotaResource(others: readonly Resource[]): Resource<IResourceQuota> {
  const counts = [type, ...others.filter((each) => each.isNamespaced && each.stored)].flatMap(
    ({ group, kind, plural }) =>
      (group ? [`count/${plural}.${group}`] : [plural, `count/${plural}`]).map(
        (name) => [name, count({ kind: "objects", of: kind })] as const,
      ),
  );
  const amounts: Amounts = new Map([...counts, ...Object.entries(fixedAmounts)]);
  return {
    ...type,
    shortNames: ["quota"],
    isNamespaced: true,
    columns: [nameColumn, usageColumn("Request"), usageColumn("Limit"), ageColumn],
    stored: {
      compile: (object, { findings }) => ({ record: compile(object, amounts, findings) }),
      inputs: ({ namespace }, { state }) => [
        state.services,
        state.nodes.size,
        objectsInNamespace(state, namespace),
      ],
      present: (document, { namespace }, { state }) => {
        const { hard = {} } = document.spec ?? {};
        const usage = computeNamespaceUsage(state.services, namespace, state.nodes.size);
        const used = [...amounts]
          .filter(([name]) => name in hard)
          .map(([name, { source, format }]) => [
            name,
            format(
              typeof source === "string" ? usage[source] : measureUsage(state, namespace, source),
            ),
          ]);
        return { ...document, status: { hard, used: Object.fromEntries(used) } };
      },
    },
  };
}

function compile({ spec }: IResourceQuota, amounts: Amounts, findings: Findings): Quota {
  const limits: Quota["limits"] = {};
  const metered: NonNullable<Quota["metered"]> = [];
  for (const [name, quantity] of Object.entries(spec?.hard ?? {})) {
    const path = `spec.hard[${name}]`;
    const { source, scale = 1 } = amounts.get(name) ?? {};
    const max = Math.round((parseQuantity(quantity) ?? -1) * scale);
    if (max < 0 || !Number.isSafeInteger(max))
      findings.invalid(path, quantity, "use an amount from 0");
    else if (typeof source === "string") limits[source] = Math.min(max, limits[source] ?? max);
    else if (source) metered.push({ name: `${name}=${quantity}`, meter: source, max });
    else
      findings.forbidden(
        path,
        "Skein would not enforce it. Limit CPU, memory, requests.storage or a number of objects",
      );
  }
  return { type: "quota", limits, metered };
}

function usageColumn(title: "Request" | "Limit"): Column<IResourceQuota> {
  return {
    name: title,
    cell: ({ status }) =>
      Object.entries(status?.hard ?? {})
        .filter(([name]) => name.startsWith("limits.") === (title === "Limit"))
        .map(([name, limit]) => `${name}: ${status?.used?.[name]}/${limit}`)
        .join(", "),
  };
}
