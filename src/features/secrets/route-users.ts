// Decrypts the basic auth users of routes for this node's route table.

import { withTimeout } from "../../lib/async.ts";
import { selectChanges } from "../../lib/cell.ts";
import { type Abortable, type Cell, type Controller, startController } from "../../lib/index.ts";
import { detectHashKind } from "../../model/spec/network/ingress-patterns.ts";
import { type ClusterState, sameValue } from "../../model/state/index.ts";
import { describeObject, recordsOf } from "../../model/state/objects/stored-object.ts";
import {
  listUsersSecrets,
  type RouteUsers,
  rulesWithUsersSecret,
  type Users,
  type UsersSecret,
} from "../../model/state/routes/users-secrets.ts";
import { findValueSet, type ValueSet } from "../../model/state/secrets/value-sets.ts";
import type { NodeContext } from "../../node/context.ts";
import type { ValueSetContent, ValueSets } from "./value-sets.ts";

type Deps = Pick<NodeContext, "state" | "isReady" | "clock" | "logger"> & {
  readonly valueSets: Pick<ValueSets, "open">;
  readonly routeUsers: Cell<RouteUsers | undefined>;
};

/** Bounds how long replaced passwords stay valid, and how long the first route table waits. */
const openTimeoutMs = 3_000;
/** Each rule of the route table holds a copy. */
export const maxUsers = 1_000;

/** Keeps `routeUsers` current. A Secret that is missing or cannot be opened has no users. */
export function startRouteUsers(deps: Deps): Controller {
  const { state, isReady, valueSets, routeUsers, clock, logger } = deps;
  const parsed = new WeakMap<ValueSet, Map<string, Users>>();

  async function readUsers(secret: UsersSecret, { signal }: Abortable): Promise<Users> {
    const set = findValueSet(state.get(), secret);
    if (set === undefined) return [];
    const known = parsed.get(set)?.get(secret.id);
    if (known !== undefined) return known;
    const values = await withTimeout(clock, { timeoutMs: openTimeoutMs, signal }, (limited) =>
      valueSets.open(set, { signal: limited }),
    );
    const listed = parseUsers(values, secret.key);
    const users = listed.filter(({ hash }) => detectHashKind(hash)).slice(0, maxUsers);
    if (users.length < listed.length)
      logger.warn(
        { secret: describeObject(secret), ignored: listed.length - users.length, maxUsers },
        "some basic auth users are ignored; use bcrypt hashes, and no more users than the limit",
      );
    parsed.getOrInsert(set, new Map()).set(secret.id, users);
    return users;
  }

  async function reconcile(options: Abortable): Promise<void> {
    if (!isReady.get()) return;
    const failures: unknown[] = [];
    const entries = await Promise.all(
      listUsersSecrets(state.get()).map(async (secret): Promise<[string, Users]> => {
        try {
          return [secret.id, await readUsers(secret, options)];
        } catch (error) {
          failures.push(error);
          return [secret.id, []];
        }
      }),
    );
    options.signal.throwIfAborted();
    const current = routeUsers.get();
    if (current === undefined || !sameValue([...current], entries))
      routeUsers.set(new Map(entries));
    if (failures.length > 0) throw failures[0];
  }

  return startController({
    watch: [selectChanges(state, selectInputs), isReady],
    reconcile,
    retryMaxMs: 2_000,
    failureMessage: "cannot read the basic auth users of a route, which admits nobody for now",
    clock,
    logger,
  });
}

function selectInputs(state: ClusterState): readonly unknown[] {
  const rules = rulesWithUsersSecret(state);
  return rules.size === 0 ? [] : [rules, recordsOf(state, "values")];
}

/** `key` names an htpasswd file. Without it, each key is a user and holds a hash. */
export function parseUsers(values: ValueSetContent["values"], key: string | undefined): Users {
  const decoder = new TextDecoder();
  if (key === undefined)
    return [...values].map(([name, hash]) => ({ name, hash: decoder.decode(hash).trim() }));
  return decoder
    .decode(values.get(key))
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line !== "" && !line.startsWith("#"))
    .map((line) => {
      const [name = "", hash = ""] = line.split(":");
      return { name, hash };
    });
}
