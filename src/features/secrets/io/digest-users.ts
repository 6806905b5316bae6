// Computes the digests that stand for the basic auth users of a Secret in the replicated state.

import { type ScryptOptions, scrypt } from "node:crypto";
import { promisify } from "node:util";
import type { Abortable } from "../../../lib/index.ts";
import { detectHashKind } from "../../../model/spec/network/ingress-patterns.ts";
import { digestEntry } from "../../../model/state/routes/revocation.ts";
import type { Users } from "../../../model/state/routes/users-secrets.ts";
import { maxUsers } from "../route-users.ts";

type User = Users[number];

const deriveKey = promisify<string, string, number, ScryptOptions, Buffer>(scrypt);
/** A guess costs about as much as with `htpasswd -B`. Stored digests depend on this. */
const scryptOptions = { cost: 2 ** 10 };

export async function digestUsers(users: Users, { signal }: Abortable): Promise<Map<User, string>> {
  const digests = new Map<User, string>();
  for (const user of users.filter(({ hash }) => detectHashKind(hash)).slice(0, maxUsers)) {
    signal.throwIfAborted();
    digests.set(user, digestEntry(`${user.name}:${await stretchUnsalted(user)}`));
  }
  return digests;
}

/** Digests are stored in the clear, and only a secret salt keeps them from confirming a guess. */
async function stretchUnsalted({ name, hash }: User): Promise<string> {
  if (detectHashKind(hash) !== "sha1") return hash;
  return (await deriveKey(hash, name, 16, scryptOptions)).toString("base64");
}
