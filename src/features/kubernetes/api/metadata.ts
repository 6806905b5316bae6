// Fills in and validates the metadata of a submitted object.

import { randomBelow } from "../../../lib/index.ts";
import type { Findings } from "../findings.ts";
import { checkAnnotations, checkLabels, checkName } from "../names.ts";
import type { KubeObject, ObjectMeta } from "../object.ts";
import { StatusError } from "../status.ts";
import { formatTime } from "../time.ts";
import type { Operation } from "./request.ts";

/** No vowels, so that a generated suffix spells no word. */
const suffixAlphabet = "bcdfghjklmnpqrstvwxz2456789";
const suffixLength = 5;

const serverFields = [
  "uid",
  "resourceVersion",
  "generation",
  "creationTimestamp",
  "deletionTimestamp",
  "deletionGracePeriodSeconds",
  "selfLink",
] as const;

/** Checks the object's name and namespace against the URL, and sets them. Returns the name. */
export function identify(
  { resource, namespace, name, backend }: Operation,
  object: KubeObject,
): string {
  object.metadata ??= {};
  const { metadata } = object;
  const mismatch = (field: "name" | "namespace", expected: string) =>
    new StatusError(
      "BadRequest",
      `metadata.${field} is "${metadata[field] ?? ""}", but the request is for "${expected}". Make them equal.`,
    );
  if (name && metadata.name !== name) throw mismatch("name", name);
  if (!resource.isNamespaced) delete metadata.namespace;
  else if ((metadata.namespace || namespace) === namespace) metadata.namespace = namespace;
  else throw mismatch("namespace", namespace);
  if (!metadata.name && metadata.generateName) {
    const pick = () => suffixAlphabet[randomBelow(backend.random, suffixAlphabet.length)];
    const suffix = Array.from({ length: suffixLength }, pick).join("");
    metadata.name = metadata.generateName.slice(0, 63 - suffixLength) + suffix;
  }
  return metadata.name ?? "";
}

/** Replaces the fields that only the server sets, such as those of an exported object. */
export function setServerFields(
  { backend }: Operation,
  object: KubeObject,
  previous: KubeObject | undefined,
): void {
  const source = previous?.metadata ?? {
    uid: backend.newUid(),
    creationTimestamp: formatTime(backend.clock.now()),
  };
  const metadata: Record<string, unknown> = { ...object.metadata };
  for (const field of serverFields) {
    if (source[field] === undefined) delete metadata[field];
    else metadata[field] = source[field];
  }
  object.metadata = metadata;
}

export function validateMetadata(
  { findings, resource }: Operation,
  metadata: ObjectMeta = {},
  previous: ObjectMeta = {},
): void {
  checkName(
    findings,
    "metadata.name",
    metadata.name || undefined,
    resource.stored?.nameRule ?? "dnsSubdomain",
  );
  checkLabels(findings, "metadata.labels", metadata.labels);
  checkAnnotations(findings, "metadata.annotations", metadata.annotations);
  for (const owner of metadata.ownerReferences ?? [])
    for (const field of ["apiVersion", "kind", "name", "uid"] as const)
      if (!owner[field]) findings.invalid(`metadata.ownerReferences.${field}`, "", "set it");
  validateFinalizers(findings, metadata, new Set(previous.finalizers));
}

function validateFinalizers(findings: Findings, metadata: ObjectMeta, known: ReadonlySet<string>) {
  const path = "metadata.finalizers";
  for (const name of metadata.finalizers ?? []) {
    if (known.has(name)) continue;
    checkName(findings, path, name, "labelKey");
    if (metadata.deletionTimestamp)
      findings.forbidden(path, `${name} cannot be added to an object that is being deleted`);
  }
}

/**
 * Whether a finalizer holds the object. Those that Kubernetes' own controllers add and remove do
 * not: exported objects carry them, and nothing here would remove them.
 */
export function hasFinalizers({ finalizers = [] }: ObjectMeta = {}): boolean {
  return finalizers.some(
    (name) => !/^(?:(?:[\w.-]+\.)?(?:kubernetes|k8s)\.io\/|foregroundDeletion$)/.test(name),
  );
}
