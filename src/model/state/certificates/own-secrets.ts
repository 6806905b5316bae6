/** Follows "Store": how the secrets of an own certificate are filled, one for both or one each. */
export function toStore([chain, key]: readonly string[]): string {
  return key === undefined
    ? `chain and key as PEM: skein secret set ${chain} FILE`
    : `the chain as PEM: skein secret set ${chain} FILE. And its key: skein secret set ${key} FILE`;
}
