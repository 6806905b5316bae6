// Plans the restore of a database: its volumes and their backups, its clients and its migrations.

import { randomBytes } from "node:crypto";
import { ApiError } from "../../../../api/contract/index.ts";
import type { RestorePlan } from "../../../../api/contract/storage/database-restores.ts";
import type { RouteRequest } from "../../../../api/server/handler.ts";
import { isJobMode } from "../../../../model/spec/index.ts";
import type { Restore, RestoredData } from "../../../../model/state/backups/restore-record.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../../../../model/state/index.ts";
import { isInScope } from "../../../../model/state/namespace-scope.ts";
import { isHalted } from "../../../../model/state/releases/release.ts";
import { findNode } from "../../../volumes/io/find-volumes.ts";
import { findReadBlocker } from "../../../volumes/io/volume-locks.ts";
import {
  canBeHeld,
  listDependencies,
  listUsers,
  planMigrations,
} from "../../restore-plan/clients.ts";
import type { Store } from "../../restore-plan/members.ts";
import { planRevision } from "../../restore-plan/revision.ts";
import type { BackupContext } from "../backup-peers.ts";
import { chooseData } from "./choose-data.ts";

export type BeginRequest = RouteRequest<"beginRestore">;

export const noRestore: RestorePlan = { restore: null, isContinued: false, warnings: [] };

export async function planRestore(context: BackupContext, request: BeginRequest) {
  const { body, within } = request;
  const chosen = await chooseData(context, request);
  if (chosen === undefined) return noRestore;
  const { store, data } = chosen;
  requireUnblocked(context, data, { stops: true });
  const isCopy = body.as !== undefined;
  const { warnings, ...services } = planServices(context.state.get(), store, {
    data,
    within,
    isCopy,
  });
  const restore: Restore = {
    id: randomBytes(6).toString("hex"),
    // Higher than that of any earlier record, whose command may still be running.
    attempt: context.state.get().index,
    phase: "downloading",
    ...(body.replace && { mayReplace: true }),
    data,
    ...services,
  };
  return { restore, isContinued: false, warnings: [...chosen.warnings, ...warnings] };
}

export function requireUnblocked(
  context: BackupContext,
  data: readonly RestoredData[],
  { stops }: { readonly stops: boolean },
): void {
  for (const { volume, node } of data) {
    const blocker = findReadBlocker(context, { volume, node: findNode(context, node).id, stops });
    if (blocker) throw new ApiError("conflict", `Cannot restore ${volume} now. ${blocker}`);
  }
}

type Scope = {
  readonly data: readonly RestoredData[];
  readonly within: readonly string[] | undefined;
  /** The data is that of another volume, on which none of these migrations has run. */
  readonly isCopy: boolean;
};

function planServices(state: ClusterState, store: Store, { data, within, isCopy }: Scope) {
  const all = listUsers(state, store);
  const users = all.filter(({ spec }) => isInScope(within, spec.namespace));
  const sinceMs = isCopy ? 0 : Math.min(...data.map(({ atMs }) => atMs));
  const { repeated, skipped } = planMigrations(state, store, { sinceMs, users });
  // The database cannot start without them, so they stop and start with it.
  const needed = listDependencies(state, store.services);
  const held = users.filter(canBeHeld);
  const partners = held.filter((user) => needed.includes(user) && !isJobMode(user.spec.mode));
  const databases = store.services.map((service) => {
    const own = data.find(({ service: key }) => key === serviceKeyOf(service.spec));
    const revision = own && !isCopy ? planRevision(state, service, own) : undefined;
    return { ...toHeld(service), ...(revision && { revision }) };
  });
  const running = users.filter((job) => !canBeHeld(job) && job.runs?.at(-1)?.state === "active");
  const warnings = [
    users.length < all.length &&
      "services outside this token's namespaces may use the database, and are not stopped",
    running.length > 0 && `${namesOf(running)} may use the database, and a job is not stopped`,
    skipped.length > 0 &&
      `the restored data lacks the work of ${namesOf(skipped)}, which does not run again`,
  ];
  return {
    databases: [...databases, ...partners.map(toHeld)],
    clients: held.filter((user) => !partners.includes(user)).map(toHeld),
    migrations: repeated,
    warnings: warnings.filter((warning) => warning !== false),
  };
}

function toHeld({ spec }: Service): Restore["clients"][number] {
  return { key: serviceKeyOf(spec), ...(isHalted(spec) && { staysStopped: true }) };
}

function namesOf(services: readonly Service[]): string {
  return services.map(({ spec }) => serviceKeyOf(spec)).join(", ");
}
