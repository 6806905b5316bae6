// Cuts the part of one namespace out of a backup.

import type { SavedNamespaces } from "../../features/backups/cluster-snapshots.ts";
import { unmountedSecretsOf, valueMountsOf } from "../../model/spec/index.ts";
import { storedValueKey } from "../../model/spec/storage/stored-value-spec.ts";
import { resourceKey } from "../../model/state/admission/resource.ts";
import { soleNamespaceOf } from "../../model/state/automation/source-grant.ts";
import type { SavedObject } from "../../model/state/objects/object-commands.ts";
import { objectKey } from "../../model/state/objects/stored-object.ts";
import { allServices } from "./attachments.ts";
import type { BackupContent } from "./backup-format.ts";
import type { SavedRecord } from "./plan-volumes.ts";

/** What the target cluster has already, by {@link storedValueKey} and {@link objectKey}. */
type Existing = { readonly values: ReadonlySet<string>; readonly objects: ReadonlySet<string> };

export function listSavedNamespaces(
  content: Pick<BackupContent, "services" | "objects" | "storage">,
): SavedNamespaces {
  const { objects = [], storage = [] } = content;
  const active = new Set(allServices(content).map(({ namespace }) => namespace));
  const withData = storage.filter(({ locations }) => locations.some(({ hasData }) => hasData));
  const others = [...objects.map(({ object }) => object), ...withData].flatMap(
    ({ namespace }) => namespace || [],
  );
  return { active: [...active].sort(), idle: [...new Set(others).difference(active)].sort() };
}

/**
 * Of what a namespace shares with others, it gets only what it needs and the cluster lacks. It gets
 * no volume groups: their pools were deleted with the data, or are in another cluster.
 */
export function selectNamespace(
  content: BackupContent,
  namespace: string,
  existing: Existing,
): BackupContent {
  const services = content.services.filter((spec) => spec.namespace === namespace);
  const objects = selectObjects(content.objects ?? [], namespace, existing);
  const rules = [
    ...services.flatMap(({ ingress }) => ingress),
    ...objects.flatMap(({ record }) => (record?.type === "route" ? record.rules : [])),
  ];
  const hosts = new Set(rules.map(({ host }) => host));
  const quota = content.quotas[namespace];
  const selected: BackupContent = {
    services,
    finished: content.finished?.filter((each) => each.namespace === namespace),
    objects,
    objectBlobs: content.objectBlobs,
    privateRange: content.privateRange,
    storage: content.storage?.flatMap((record) => selectLocations(record, namespace)),
    owners: content.owners?.filter((owner) => owner.namespace === namespace),
    automations: content.automations?.filter(
      (record) => record.kind === "source" && soleNamespaceOf(record) === namespace,
    ),
    https: { plainHosts: content.https?.plainHosts?.filter((host) => hosts.has(host)) ?? [] },
    quotas: quota ? { [namespace]: quota } : {},
    maxVoters: null,
    ...(content.restrictedNamespaces?.includes(namespace) && { restrictedNamespaces: [namespace] }),
  };
  return { ...selected, values: selectValues(content, selected, existing) };
}

function selectObjects(all: readonly SavedObject[], namespace: string, existing: Existing) {
  const isOwn = ({ object, record }: SavedObject) => {
    if (object.kind === "Namespace") return object.name === namespace;
    if (record?.type === "volume") return record.claim?.namespace === namespace;
    return object.namespace === namespace;
  };
  const classes = new Set(
    all.filter(isOwn).map(({ record }) => record?.type === "volume" && record.className),
  );
  // A default class would apply to the claims of other namespaces.
  const isMissingClass = ({ object, record }: SavedObject) =>
    record?.type === "storage-class" &&
    !record.isDefault &&
    classes.has(object.name) &&
    !existing.objects.has(objectKey(object));
  return all.filter((saved) => isOwn(saved) || isMissingClass(saved));
}

/** Host paths and external volumes go by their users, since several namespaces may have them. */
function selectLocations(record: SavedRecord, namespace: string): SavedRecord | [] {
  const isOwner = record.namespace === namespace;
  if (record.kind !== "path" && record.namespace !== undefined) return isOwner ? record : [];
  const locations = record.locations.filter(({ users }) =>
    users.length === 0 ? isOwner : users.some((key) => key.startsWith(`${namespace}/`)),
  );
  if (locations.length === 0) return [];
  const { aliases: allAliases = [], ...rest } = record;
  const aliases = allAliases.filter((alias) => alias.namespace === namespace);
  return { ...rest, ...(aliases.length > 0 && { aliases }), locations };
}

/**
 * The namespace's own mounted values must match its data, so a different one is a conflict. Any
 * other that exists, such as a repository's rotated keys, is used as it is.
 */
function selectValues({ values = [] }: BackupContent, selected: BackupContent, existing: Existing) {
  const { owners = [], storage = [], objects = [] } = selected;
  const services = allServices(selected);
  const owned = new Set(owners.map(resourceKey));
  const mounted = new Set(
    services.flatMap(({ template }) => valueMountsOf(template)).map(storedValueKey),
  );
  const backupSecrets = [
    ...storage.map(({ protection }) => protection?.backup),
    ...objects.map(({ record }) => (record && "backup" in record ? record.backup : undefined)),
  ].flatMap((backup) => (backup ? ({ kind: "secret", name: backup.secret } as const) : []));
  const unmounted = new Set(
    [...services.flatMap(unmountedSecretsOf), ...backupSecrets].map(storedValueKey),
  );
  return values.filter(({ kind, name }) => {
    const key = storedValueKey({ kind, name });
    const isOwned = kind !== "login" && owned.has(resourceKey({ kind, name }));
    if (existing.values.has(key)) return isOwned && mounted.has(key);
    return isOwned || mounted.has(key) || unmounted.has(key);
  });
}
