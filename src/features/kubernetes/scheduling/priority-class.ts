import type { IPriorityClass } from "kubernetes-models/scheduling.k8s.io/v1/PriorityClass";
import { deriveUuid } from "../../../lib/text-hash.ts";
import { systemPriorities } from "../../../model/state/scheduling/priority-classes.ts";
import { clusterCreatedAtMs } from "../cluster/facts.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import { nameOf } from "../object.ts";
import { requireOneOf } from "../pods/validate/checks.ts";
import type { Resource, View } from "../resource.ts";
import { formatTime } from "../time.ts";

const maxValue = 1_000_000_000;

export const priorityClassResource: Resource<IPriorityClass> = {
  group: "scheduling.k8s.io",
  version: "v1",
  kind: "PriorityClass",
  plural: "priorityclasses",
  shortNames: ["pc"],
  isNamespaced: false,
  readOnlyReason: "it is built in. Create a class with another name",
  columns: [
    nameColumn,
    { name: "Value", cell: ({ value = 0 }) => value },
    { name: "Global-Default", cell: ({ globalDefault = false }) => `${globalDefault}` },
    ageColumn,
    { name: "PreemptionPolicy", cell: ({ preemptionPolicy = "" }) => preemptionPolicy },
  ],
  stored: {
    hasGeneration: true,
    setDefaults(object) {
      object.value ??= 0;
      object.preemptionPolicy ??= "PreemptLowerPriority";
    },
    validate(object, { findings, previous = object }) {
      const { value = 0, preemptionPolicy: policy } = object;
      if (nameOf(object).startsWith("system-"))
        findings.forbidden("metadata.name", "the prefix system- is reserved. Choose another name");
      else if (value > maxValue)
        findings.forbidden("value", `${value} is too high. Use at most ${maxValue}`);
      requireOneOf(findings, "preemptionPolicy", policy, ["PreemptLowerPriority", "Never"]);
      const remedy = "field is immutable. Delete the class, and create it again";
      if (value !== previous.value) findings.forbidden("value", remedy);
      if (policy !== previous.preemptionPolicy)
        findings.invalid("preemptionPolicy", policy, remedy);
    },
    compile: ({ value = 0, preemptionPolicy, globalDefault: isDefault = false }) => ({
      record: { type: "priority", value, preempts: preemptionPolicy !== "Never", isDefault },
    }),
  },
  derived: {
    groups: (view) => [
      { key: "system", inputs: [clusterCreatedAtMs(view)], build: () => systemClasses(view) },
    ],
  },
};

function systemClasses(view: View): IPriorityClass[] {
  const creationTimestamp = formatTime(clusterCreatedAtMs(view));
  return [...systemPriorities].map(([name, value]) => ({
    apiVersion: "scheduling.k8s.io/v1",
    kind: "PriorityClass",
    metadata: { name, uid: deriveUuid(`${view.state.clusterId}/${name}`), creationTimestamp },
    value,
    preemptionPolicy: "PreemptLowerPriority",
  }));
}
