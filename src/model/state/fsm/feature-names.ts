// Names the part of a command that the version gate refuses.

import { formatPart, type UnknownPart } from "../../../lib/outline.ts";
import { findPartName, nameSetting, type PartNames } from "../../spec/releases/setting-names.ts";
import type { Command } from "./command.ts";

/** Only for messages about what users ask for. Anything else is refused too, under its path. */
const featureNames: PartNames = {
  "A public-key token": ["token.publicKey"],
  "A token with a name, namespaces, or the role viewer or deploy": [
    "token.name",
    "token.namespaces",
    "role=viewer",
    "role=deploy",
  ],
  "Service discovery (`networks`, `x-network`, `x-external` and aliases)": ["specs.network"],
  "Locking or deleting a volume": ["kind=lock_volumes", "kind=forget_volume"],
  "Storing configs, secrets and registry credentials": ["kind=put_value", "kind=remove_value"],
  HTTPS: ["kind=put_https", "kind=put_hosts"],
  "An ACME profile": ["shared.profile"],
  "A cluster name": ["kind=name_cluster"],
  "An expected version for a pause or resume": ["expected"],
  "A storage record": [
    "kind=restore_storage",
    "kind=reset_storage",
    "kind=adopt_storage",
    "kind=alias_storage",
  ],
  "Replacing services in one step": ["remove"],
  "A volume import that replaces a node's data": ["standsInFor"],
  "An off-site backup of the cluster": ["kind=update_cluster_backup"],
  "A source, policy, receiver or hook": ["kind=put_automation", "kind=remove_automation"],
  "Recorded ownership": ["kind=set_owners", "kind=release_owner"],
  "Cordoning a node": ["kind=cordon_node"],
  "Deleting one task or job run": ["kind=stop_task", "kind=delete_run"],
  "A Kubernetes object": ["kind=put_object", "kind=delete_object"],
  "Recorded protection": ["records.protection"],
  "Replacing the ACME account key": ["shared.nextAccount"],
  "Replacing the age key": ["spec.serial"],
  "Replacing the local CA": ["replacesAuthority"],
  "Ending the protection of an unused volume": ["kind=unprotect_storage"],
  "Assigning a backup repository": ["kind=repository"],
  "Taking a volume out of its pool": ["kind=unpool"],
  "Backing up data with the cluster's backup": ["kind=cover"],
  "Restricting an Ingress or a load balancer": ["record.allow", "usersSecret"],
  "A route class": ["classes", "kind=routeClass"],
  "Changing a limit": ["kind=set_limits"],
  "A setting for all nodes": ["kind=settings"],
  "A public address": ["kind=publicAddress"],
  "Reserving or assigning a host's port": ["isExplicit", "restrictedNamespaces"],
  "A quota on a storage class, ephemeral storage, huge pages or an extended resource": [
    "meter.kind=resource",
    "meter.kind=storage-class",
  ],
  "Editing a running pod": ["kind=edit_pod", "record.type=pod"],
  "A timeout for session affinity": ["affinityTimeoutMs"],
  "A planned shutdown": ["kind=announce_shutdown"],
  "Rotating the cluster key": ["kind=rotate_key"],
};

/** Returns the subject of a sentence. */
export function nameFeature(command: Command, part: UnknownPart): string {
  const name = findPartName(part, featureNames) ?? findPartName(part);
  if (name !== undefined) return name;
  const [field, index] = part.path;
  if (field === "kind") return `The command \`${command.kind}\``;
  if (command.kind === "put_services" && field === "specs" && typeof index === "number")
    return nameSetting(command.specs[index]?.name ?? "a service", { path: part.path.slice(2) });
  if (command.kind === "put_automation" && field === "record") {
    const { kind, name } = command.record;
    return nameSetting(`the ${kind} ${name}`, { path: part.path.slice(2) });
  }
  return `The field \`${formatPart(part)}\` of the command \`${command.kind}\``;
}
