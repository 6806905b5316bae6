import type { StorageMount } from "../../model/state/index.ts";

/** Names storage as its user knows it: `./uploads`, `/srv/data`, `volume shop_db` or `claim db`. */
export function describeMount({ kind, name, spec, binding }: StorageMount): string {
  if (binding !== undefined) return `claim ${binding.claim.name}`;
  return spec?.delivery?.path ?? (kind === "path" ? name : `volume ${name}`);
}
