// Digests the basic auth users of a Secret, which `apply` cannot decrypt.

import { detectHashKind } from "../../../model/spec/network/ingress-patterns.ts";
import { digestEntry } from "../../../model/state/routes/revocation.ts";
import type { Users } from "../../../model/state/routes/users-secrets.ts";
import type { ValueSetRecord } from "../../../model/state/secrets/value-set-record.ts";
import { maxUsers, parseUsers } from "../../secrets/route-users.ts";
import type { ValueSetContent } from "../../secrets/value-sets.ts";

const fileKey = "auth";

/**
 * Covers both formats, since the Secret may come before its Ingress. Undefined for a Secret that
 * does not look like one of users.
 */
export function digestUsers(values: ValueSetContent["values"]): ValueSetRecord["users"] {
  const digestAll = (users: Users) =>
    users
      .map(digestUser)
      .filter((digest) => digest !== undefined)
      .slice(0, maxUsers);
  const byKey: NonNullable<ValueSetRecord["users"]> = [];
  for (const user of parseUsers(values, undefined)) {
    const isFile = user.name === fileKey;
    const digests = digestAll(isFile ? [user, ...parseUsers(values, fileKey)] : [user]);
    // An emptied file removes its users.
    if (isFile || digests.length > 0) byKey.push({ key: user.name, digests });
  }
  return byKey.length > 0 ? byKey.slice(0, maxUsers) : undefined;
}

/** Digests are stored in the clear, so a hash without a salt gets none: its password could be guessed. */
export function digestUser(user: Users[number]): string | undefined {
  const kind = detectHashKind(user.hash);
  if (kind === undefined || kind === "sha1") return undefined;
  return digestEntry(`${user.name}:${user.hash}`);
}
