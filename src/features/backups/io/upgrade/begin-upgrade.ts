// Plans and records the restore that upgrades a PostgreSQL, or takes over an unfinished one.

import { randomBytes } from "node:crypto";
import { ApiError } from "../../../../api/contract/index.ts";
import type { RestorePlan } from "../../../../api/contract/storage/database-restores.ts";
import { assert } from "../../../../lib/index.ts";
import type { ServiceSpec } from "../../../../model/spec/index.ts";
import { replacedDataKeptMs } from "../../../../model/state/backups/replaced-data.ts";
import type { Restore } from "../../../../model/state/backups/restore-record.ts";
import {
  describeUnfinishedRestore,
  findRestoreOfService,
} from "../../../../model/state/backups/restores.ts";
import { locationNodeName, serviceKeyOf } from "../../../../model/state/index.ts";
import { findNode } from "../../../volumes/io/find-volumes.ts";
import { planServices } from "../../restore-plan/services.ts";
import { chooseUpgrade } from "../../restore-plan/upgrade.ts";
import type { BackupContext } from "../backup-peers.ts";
import { describePresentData, keepsReplacedData } from "../databases/describe-data.ts";
import { type BeginRequest, noRestore, requireUnblocked } from "../databases/plan-restore.ts";
import { recordPlan, takeOver } from "../databases/restore-requests.ts";

export async function beginUpgrade(
  context: BackupContext,
  request: BeginRequest,
  spec: ServiceSpec,
): Promise<RestorePlan> {
  await context.catchUp({ signal: request.signal });
  if (!keepsReplacedData(context.state.get()))
    throw new ApiError(
      "conflict",
      "--upgrade-postgres requires Skein 0.7 on every node. Finish the upgrade of Skein first.",
    );
  const key = serviceKeyOf(spec);
  const earlier = findRestoreOfService(context.state.get(), key);
  if (earlier?.upgrade && earlier.data[0]?.service === key)
    return await takeOver(context, request, earlier);
  if (earlier) throw new ApiError("conflict", describeUnfinishedRestore(earlier));
  const plan = await planUpgrade(context, request, spec);
  if (plan.restore !== null && !request.body.dryRun)
    await recordPlan(context, plan.restore, request);
  return plan;
}

async function planUpgrade(
  context: BackupContext,
  { author, within, signal }: BeginRequest,
  spec: ServiceSpec,
): Promise<RestorePlan> {
  const state = context.state.get();
  const chosen = chooseUpgrade(state, spec);
  if (chosen === undefined) return noRestore;
  const { store, volume, location, dump, revision, upgrade } = chosen;
  const service = serviceKeyOf(spec);
  const node = findNode(context, locationNodeName(state, location));
  const present = await describePresentData(context, volume, node, { signal });
  if (!present.hadData)
    throw new ApiError("conflict", `${node.name} has no data of ${volume}. See: skein volume ls`);
  const id = randomBytes(6).toString("hex");
  const origin = { source: volume, id, atMs: context.clock.now() };
  const data = [{ ...present, ...origin, service, slot: location.slot, dump }];
  requireUnblocked(context, data, { stops: true });
  const { warnings, databases, clients } = planServices(state, store, {
    data,
    within,
    isCopy: false,
    replaced: [],
  });
  const [database, ...partners] = databases;
  assert(database, "the store has the service");
  const restore: Restore = {
    ...{ id, attempt: state.index, author, phase: "downloading", isServer: true, upgrade },
    keepMs: replacedDataKeptMs,
    data,
    databases: [{ ...database, revision }, ...partners],
    clients,
    migrations: [],
  };
  return { restore, isContinued: false, warnings };
}
