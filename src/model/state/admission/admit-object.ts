import type { Labels } from "../../spec/pods/label-selector.ts";
import type { CommandOf } from "../apply-result.ts";
import { rulesOf } from "../objects/rules-by-type.ts";
import { describeObject, findObject, recordsOf } from "../objects/stored-object.ts";
import { admitValueSetChange } from "../secrets/value-set-rules.ts";
import { findValueSet } from "../secrets/value-sets.ts";
import { checkNamespace, type Denial, forbidden } from "./policies.ts";
import type { Tenant } from "./tenant.ts";

/** Admission for an API object and its record. Its service is reviewed like any other. */
export function admitObject(
  tenant: Tenant,
  command: CommandOf<"put_object" | "delete_object">,
): Denial | undefined {
  const { object } = command;
  const isNamespace = object.kind === "Namespace";
  const adminOnly = (why: string) =>
    forbidden(`Only an admin may change ${describeObject(object)}: ${why}.`, "Use an admin token.");
  if (object.namespace === "" && !isNamespace) return adminOnly("it is cluster-scoped");
  const denial = checkNamespace(tenant, isNamespace ? object.name : object.namespace);
  if (denial !== undefined) return denial;
  if (command.kind === "put_object") {
    // Deleting the owner would delete the namespace, and its quota.
    if (isNamespace && command.object.owners.length > 0) return adminOnly("it has an owner");
    const label = isNamespace && !tenant.isWholeCluster && findChangedLabel(tenant, command.object);
    if (label)
      return forbidden(
        tenant.describeLimit(
          `and may not change the label ${label} of a namespace, since others grant access by it`,
        ),
        "Ask an admin to label the namespace.",
      );
    return command.record && rulesOf(command.record).admit(tenant, object, command.record);
  }
  if (findValueSet(tenant.state, object)) return admitValueSetChange(tenant, object);
  const removesQuota = isNamespace
    ? tenant.state.quotas.has(object.name) || recordsOf(tenant.state, "quota", object.name).size > 0
    : findObject(tenant.state, object)?.record?.type === "quota";
  return removesQuota ? adminOnly("that would remove a quota") : undefined;
}

/** Ignores the labels that the server and Helm add, which say nothing about a namespace's rights. */
function findChangedLabel({ state }: Tenant, namespace: CommandOf<"put_object">["object"]) {
  const { name, labels } = namespace;
  const before = findObject(state, namespace)?.labels ?? {};
  const implied = {
    name,
    "kubernetes.io/metadata.name": name,
    "app.kubernetes.io/managed-by": "Helm",
  };
  const [was, is]: [Labels, Labels] = [
    { ...implied, ...before },
    { ...implied, ...labels },
  ];
  return Object.keys({ ...was, ...is }).find((key) => was[key] !== is[key]);
}
