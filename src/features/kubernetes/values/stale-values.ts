// Keeps `skein up` from putting back a value of a Secret that has been rotated away.

import type { ISecret } from "kubernetes-models/v1/Secret";
import { hasRecord } from "../../../model/state/objects/stored-object.ts";
import type { ValueSets } from "../../secrets/value-sets.ts";
import type { WriteContext } from "../resource.ts";
import { holdsUsers } from "./secret-users.ts";

export async function refuseStaleValues(
  valueSets: ValueSets,
  secret: ISecret,
  { view, previous, stored, caller, findings }: WriteContext<ISecret>,
): Promise<void> {
  const deployed = new Map(Object.entries(previous?.data ?? {}));
  const changed = new Map(
    Object.entries(secret.data ?? {})
      .filter(([key, text]) => deployed.has(key) && deployed.get(key) !== text)
      // A route admits whom its manifest lists, as in a Compose file.
      .filter(([key]) => !holdsUsers(view.state, secret, key))
      .map(([key, text]) => [key, Buffer.from(text, "base64")]),
  );
  if (changed.size === 0 || !hasRecord(stored, "values")) return;
  for (const key of await valueSets.listSupersededKeys(stored, changed, caller))
    findings.forbidden(
      `data[${key}]`,
      "the manifest holds a value that was replaced. Get the new value; or, to go back to the old one, add --revert-secrets to up",
    );
}
