// Keeps `skein up` from putting back a value of a Secret that has been rotated away.

import type { ISecret } from "kubernetes-models/v1/Secret";
import { hasRecord } from "../../../model/state/objects/stored-object.ts";
import type { ValueSets } from "../../secrets/value-sets.ts";
import type { WriteContext } from "../resource.ts";
import { holdsUsers } from "./secret-users.ts";

/** Gives each key with an earlier value its deployed one, in place, and says so. */
export async function keepNewerValues(
  valueSets: ValueSets,
  secret: ISecret,
  { view, previous, stored, caller, findings }: WriteContext<ISecret>,
): Promise<void> {
  const { data = {} } = secret;
  // Keeping such a value whole would keep a user whom the manifest removes.
  const deployed = new Map(Object.entries(previous?.data ?? {}));
  const changed = new Map(
    Object.entries(data)
      .filter(
        ([key, text]) =>
          deployed.has(key) && deployed.get(key) !== text && !holdsUsers(view.state, secret, key),
      )
      .map(([key, text]) => [key, Buffer.from(text, "base64")]),
  );
  if (changed.size === 0 || !hasRecord(stored, "values")) return;
  for (const key of await valueSets.listSupersededKeys(stored, changed, caller)) {
    data[key] = deployed.get(key) ?? "";
    findings.warn(
      `data[${key}]`,
      "keeps the deployed value, because the manifest holds one that was replaced. Get the new value; or, to go back to the old one, add --revert-secrets to up",
    );
  }
}
