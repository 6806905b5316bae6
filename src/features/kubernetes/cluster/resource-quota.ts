// ResourceQuota, which sets the native quota of its namespace and meters its objects.

import type { IResourceQuota } from "kubernetes-models/v1/ResourceQuota";
import { declaredAmount, type NamedResource } from "../../../model/spec/pods/named-resources.ts";
import { measureUsage } from "../../../model/state/objects/metered-quota.ts";
import type { QuotaMeter, RecordOf } from "../../../model/state/objects/records.ts";
import { objectsInNamespace, recordsOf } from "../../../model/state/objects/stored-object.ts";
import { computeNamespaceUsage } from "../../../model/state/quota.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import { namespaceOf } from "../object.ts";
import { formatCpu, formatMemory, parseQuantity } from "../quantity.ts";
import type { Column, Resource, View, WriteContext } from "../resource.ts";
import { podTemplateOf } from "../workloads/workload.ts";

type Quota = Required<RecordOf<"quota">>;
type Amount = {
  /** A key of the native quota, or a meter. */
  readonly source: keyof Quota["limits"] | QuotaMeter;
  readonly scale: number;
  /** Objects that every namespace has, and that are not stored. */
  readonly builtIn?: number;
  format(value: number): string;
};
type FindAmount = (key: string) => Amount | undefined;

const cpu = (source: Amount["source"]): Amount => ({ source, scale: 1_000, format: formatCpu });
const bytes = (source: Amount["source"]): Amount => ({ source, scale: 1, format: formatMemory });
const count = (source: Amount["source"]): Amount => ({ source, scale: 1, format: String });

/** Kubernetes counts `kube-root-ca.crt`. */
const configMaps = { ...count({ kind: "objects", of: "ConfigMap" }), builtIn: 1 };

const fixedAmounts = {
  configmaps: configMaps,
  "count/configmaps": configMaps,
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

/** Parses a key that has the name of a storage class or a resource in it. */
function parseNamedAmount(key: string): Amount | undefined {
  const [className = "", classKey] = key.split(".storageclass.storage.k8s.io/");
  if (classKey === "requests.storage")
    return bytes({ kind: "storage-class", name: className, of: "bytes" });
  if (classKey === "persistentvolumeclaims")
    return count({ kind: "storage-class", name: className, of: "claims" });
  const name = key.replace(/^(requests|limits)\./, "");
  const meter = {
    kind: "resource",
    name,
    of: key.startsWith("limits.") ? "limits" : "requests",
  } as const;
  if (/^(ephemeral-storage|hugepages-\w+)$/.test(name)) return bytes(meter);
  const isExtended = name !== key && /^[-.a-z\d]+\/[-.\w]+$/.test(name);
  return isExtended ? count(meter) : undefined;
}

const type = { group: "", version: "v1", kind: "ResourceQuota", plural: "resourcequotas" };

/** `others` are the kinds whose objects a quota can count. */
export function createQuotaResource(others: readonly Resource[]): Resource<IResourceQuota> {
  const counts = [type, ...others.filter((each) => each.isNamespaced && each.stored)].flatMap(
    ({ group, kind, plural }) =>
      (group ? [`count/${plural}.${group}`] : [plural, `count/${plural}`]).map(
        (name) => [name, count({ kind: "objects", of: kind })] as const,
      ),
  );
  const amounts = new Map<string, Amount>([...counts, ...Object.entries(fixedAmounts)]);
  const findAmount: FindAmount = (key) => amounts.get(key) ?? parseNamedAmount(key);
  return {
    ...type,
    shortNames: ["quota"],
    isNamespaced: true,
    columns: [nameColumn, usageColumn("Request"), usageColumn("Limit"), ageColumn],
    stored: {
      compile: (object, context) => ({ record: compile(object, findAmount, context) }),
      inputs: ({ namespace }, { state }) => [
        state.services,
        state.nodes.size,
        recordsOf(state, "volume"),
        recordsOf(state, "storage-class"),
        objectsInNamespace(state, namespace),
      ],
      present: (document, { namespace }, { state }) => {
        const { hard = {} } = document.spec ?? {};
        const usage = computeNamespaceUsage(state.services, namespace, state.nodes.size);
        const used = Object.keys(hard).flatMap((key) => {
          const amount = findAmount(key);
          if (amount === undefined) return [];
          const { source, format, builtIn = 0 } = amount;
          const stored =
            typeof source === "string" ? usage[source] : measureUsage(state, namespace, source);
          return [[key, format(stored + builtIn)]];
        });
        return { ...document, status: { hard, used: Object.fromEntries(used) } };
      },
    },
  };
}

function compile(
  quota: IResourceQuota,
  findAmount: FindAmount,
  { findings, view }: WriteContext<IResourceQuota>,
): Quota {
  const limits: Quota["limits"] = {};
  const metered: NonNullable<Quota["metered"]> = [];
  for (const [name, quantity] of Object.entries(quota.spec?.hard ?? {})) {
    const path = `spec.hard[${name}]`;
    const { source, scale = 1, builtIn = 0 } = findAmount(name) ?? {};
    const max = Math.round((parseQuantity(quantity) ?? -1) * scale);
    if (max < 0 || !Number.isSafeInteger(max))
      findings.invalid(path, quantity, "use an amount from 0");
    else if (typeof source === "string") limits[source] = Math.min(max, limits[source] ?? max);
    else if (source)
      metered.push({ name: `${name}=${quantity}`, meter: source, max: max - builtIn });
    else
      findings.forbidden(
        path,
        "Skein would not enforce it. Use requests.RESOURCE, limits.RESOURCE, a key of a storage class, or the count of a stored kind",
      );
  }
  const resources = metered.flatMap(({ meter }) => (meter.kind === "resource" ? [meter] : []));
  for (const resource of resources)
    for (const { spec } of listUncounted(view, namespaceOf(quota), resource))
      findings.warn(
        "spec.hard",
        `the ${resource.name} of ${spec.name} is not counted, because an earlier release stored its pod template. Restart or recreate that workload`,
      );
  return { type: "quota", limits, metered };
}

/** The services that declare a resource, but were compiled without it. */
function listUncounted({ state }: View, namespace: string, resource: NamedResource) {
  return state.services.values().filter((service) => {
    const { spec } = service;
    if (spec.namespace !== namespace || declaredAmount(spec.template, resource) > 0) return false;
    const { containers = [], initContainers = [] } = podTemplateOf(service).spec ?? {};
    return [...containers, ...initContainers].some(({ resources }) => {
      const { name, of } = resource;
      return (parseQuantity(resources?.[of]?.[name] ?? resources?.limits?.[name]) ?? 0) > 0;
    });
  });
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
