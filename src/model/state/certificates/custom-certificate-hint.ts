import { describeObject } from "../objects/stored-object.ts";
import type { DesiredCertificate } from "./desired-certificates.ts";

/**
 * Formats the commands that store a custom certificate in one or two secrets. The text follows the
 * word "Store".
 */
export function formatCertificateHint({
  secrets: [chain, key],
  valueSet,
}: Pick<DesiredCertificate, "secrets" | "valueSet">): string {
  if (valueSet) return `chain and key as tls.crt and tls.key of the ${describeObject(valueSet)}.`;
  return key === undefined
    ? `chain and key as PEM: skein secret set ${chain} FILE`
    : `the chain as PEM: skein secret set ${chain} FILE. And its key: skein secret set ${key} FILE`;
}
