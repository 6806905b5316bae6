// Adds the digests of basic auth users to Secrets that an earlier release has stored.

import { rejectionError } from "../../../api/contract/problem.ts";
import { selectChanges } from "../../../lib/cell.ts";
import { type Abortable, type Controller, startController } from "../../../lib/index.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { recordsOf } from "../../../model/state/objects/stored-object.ts";
import {
  listUsersSecrets,
  rulesWithUsersSecret,
} from "../../../model/state/routes/users-secrets.ts";
import type { ValueSet } from "../../../model/state/secrets/value-sets.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { ValueSets } from "../../secrets/value-sets.ts";
import { digestSecret, usersFileKey } from "./user-digests.ts";

type Deps = Pick<NodeContext, "state" | "submit" | "clock" | "logger"> & {
  readonly valueSets: Pick<ValueSets, "read" | "digestUsers">;
};

/** Runs on the leader, which has the cluster key. */
export function startUserDigestBackfill(deps: Deps): Controller {
  const { state, submit, valueSets, clock, logger } = deps;
  const withoutUsers = new WeakSet<ValueSet>();

  async function backfill(secret: ValueSet, options: Abortable): Promise<void> {
    const { values } = await valueSets.read(secret, options);
    const users = await digestSecret(valueSets, values, options);
    if (users === undefined) return void withoutUsers.add(secret);
    const { kind, namespace, name, version: basedOn, problems = [] } = secret;
    const inspection = {
      object: { kind, namespace, name },
      basedOn,
      problems: [...problems],
      users,
    };
    const outcome = await submit(
      { kind: "record_inspections", inspections: [inspection] },
      options,
    );
    if (outcome.kind === "rejected") throw rejectionError(outcome);
  }

  return startController({
    watch: [selectChanges(state, (now) => [rulesWithUsersSecret(now), recordsOf(now, "values")])],
    async reconcile(options) {
      const failures: unknown[] = [];
      for (const secret of listCandidates(state.get())) {
        options.signal.throwIfAborted();
        if (withoutUsers.has(secret)) continue;
        // One unreadable Secret must not hold up the others.
        await backfill(secret, options).catch((error: unknown) => failures.push(error));
      }
      if (failures.length > 0) throw failures[0];
    },
    retryMaxMs: 60_000,
    failureMessage: "cannot record the basic auth users of a Secret",
    clock,
    logger,
  });
}

/** Includes the Secrets that no route uses now, since an older manifest may return to one. */
function listCandidates(state: ClusterState): readonly ValueSet[] {
  const uses = Map.groupBy(listUsersSecrets(state), ({ namespace }) => namespace);
  return [...recordsOf(state, "values").values()].filter(
    ({ kind, namespace, record }) =>
      kind === "Secret" &&
      record.users === undefined &&
      uses
        .get(namespace)
        ?.some(({ key }) => key === undefined || record.keys.includes(usersFileKey)),
  );
}
