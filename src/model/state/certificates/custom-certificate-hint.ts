/**
 * Formats the commands that store a custom certificate in one or two secrets. The text follows the
 * word "Store".
 */
export function formatCertificateHint([chain, key]: readonly string[]): string {
  return key === undefined
    ? `chain and key as PEM: skein secret set ${chain} FILE`
    : `the chain as PEM: skein secret set ${chain} FILE. And its key: skein secret set ${key} FILE`;
}
