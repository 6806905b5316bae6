// Digests the basic auth users of a Secret, which `apply` cannot decrypt.

import type { Abortable } from "../../../lib/index.ts";
import type { ValueSetRecord } from "../../../model/state/secrets/value-set-record.ts";
import { maxUsers, parseUsers } from "../../secrets/route-users.ts";
import type { ValueSetContent, ValueSets } from "../../secrets/value-sets.ts";

export const usersFileKey = "auth";

/**
 * Covers both formats, since the Secret may come before its Ingress. Undefined for a Secret that
 * does not look like one of users.
 */
export async function digestSecret(
  valueSets: Pick<ValueSets, "digestUsers">,
  values: ValueSetContent["values"],
  options: Abortable,
): Promise<ValueSetRecord["users"]> {
  const byKey: NonNullable<ValueSetRecord["users"]> = [];
  for (const user of parseUsers(values, undefined)) {
    if (byKey.length === maxUsers) break;
    const isFile = user.name === usersFileKey;
    const users = isFile ? [user, ...parseUsers(values, usersFileKey)] : [user];
    const digests = [...(await valueSets.digestUsers(users, options)).values()];
    // An emptied file removes its users.
    if (isFile || digests.length > 0) byKey.push({ key: user.name, digests });
  }
  return byKey.length > 0 ? byKey : undefined;
}
