// Validation and table cells that the storage kinds share.

import { accessModes } from "../../../model/state/claims/claim-records.ts";
import { sameValue } from "../../../model/state/same-value.ts";
import type { Findings } from "../findings.ts";
import { checkName } from "../names.ts";
import type { KubeObject } from "../object.ts";
import { formatMemory, parseQuantity } from "../quantity.ts";

type AccessMode = (typeof accessModes)[number];
type Amounts = Readonly<Record<string, string | number>> | undefined;
type Spec = { accessModes?: AccessMode[]; storageClassName?: string; volumeMode?: string };

export function checkStorageSpec(findings: Findings, path: string, spec: Spec): void {
  const { accessModes: modes = [], storageClassName, volumeMode } = spec;
  if (modes.length === 0)
    findings.required(`${path}.accessModes`, "list one, such as ReadWriteOnce");
  for (const mode of modes) findings.oneOf(`${path}.accessModes`, mode, accessModes);
  if (modes.includes("ReadWriteOncePod") && new Set(modes).size > 1)
    findings.forbidden(`${path}.accessModes`, "ReadWriteOncePod must be the only mode");
  if (storageClassName)
    checkName(findings, `${path}.storageClassName`, storageClassName, "dnsSubdomain");
  findings.oneOf(`${path}.volumeMode`, volumeMode, ["Block", "Filesystem"]);
}

export function checkSize(findings: Findings, path: string, amounts: Amounts): void {
  if (amounts?.["storage"] === undefined) findings.required(path);
  else if (bytesOf(amounts) === 0) findings.invalid(path, amounts["storage"], "use a size above 0");
}

export function bytesOf(amounts: Amounts): number {
  return Math.min(Math.max(0, Math.ceil(parseQuantity(amounts?.["storage"]) ?? 0)), 2 ** 63);
}

export function toCapacity(bytes: number): Record<string, string> {
  const power = [0, 1, 2, 3, 4].findLast((each) => bytes % 1_000 ** each === 0) ?? 0;
  const [binary, decimal] = [
    formatMemory(bytes),
    `${bytes / 1_000 ** power}${" kMGT"[power]?.trim()}`,
  ];
  return { storage: decimal.length < binary.length ? decimal : binary };
}

/** Older manifests name the class in an annotation. */
export function classNameOf({
  metadata,
  spec,
}: Pick<KubeObject, "metadata"> & { spec?: Spec }): string | undefined {
  return (
    metadata?.annotations?.["volume.beta.kubernetes.io/storage-class"] ?? spec?.storageClassName
  );
}

export function changedFields<T>(
  before: T,
  after: T,
  fields: readonly (keyof T & string)[],
): string[] {
  return fields.filter((field) => !sameValue(before[field], after[field]));
}

const abbreviations = {
  ReadWriteOnce: "RWO",
  ReadOnlyMany: "ROX",
  ReadWriteMany: "RWX",
  ReadWriteOncePod: "RWOP",
};

export function formatAccessModes(modes: readonly string[] = []): string {
  return Object.entries(abbreviations)
    .flatMap(([mode, short]) => (modes.includes(mode) ? short : []))
    .join(",");
}

export function formatPhase({
  metadata,
  status,
}: KubeObject & { status?: { phase?: string } }): string {
  return metadata?.deletionTimestamp ? "Terminating" : (status?.phase ?? "");
}
