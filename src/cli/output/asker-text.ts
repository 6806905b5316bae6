import type { AskerView } from "../../api/contract/index.ts";

/** `ci (3f2a9c01d4e5b677)`, or `local`. Names of tokens need not differ, their ids do. */
export function askerText({ tokenId, tokenName }: AskerView): string {
  if (tokenId === null) return "local";
  return tokenName === null ? `token ${tokenId}` : `${tokenName} (${tokenId})`;
}
