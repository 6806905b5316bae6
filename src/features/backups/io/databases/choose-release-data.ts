// Chooses the data of a restore that reads restore points.

import { ApiError } from "../../../../api/contract/index.ts";
import type { RouteRequest } from "../../../../api/server/handler.ts";
import { dataReturnAuthor } from "../../../../model/state/authority.ts";
import type { RestoredData } from "../../../../model/state/backups/restore-record.ts";
import { nodeName } from "../../../../model/state/index.ts";
import { findRestorePoint } from "../../../../model/state/restore-points/progress.ts";
import type { RestorePoint } from "../../../../model/state/restore-points/records.ts";
import { buildStore } from "../../restore-plan/members.ts";
import { selectPoint, selectRelease, toRestoredData } from "../../restore-plan/release-data.ts";
import { toUndoData } from "../../restore-plan/undo.ts";
import type { BackupContext } from "../backup-peers.ts";
import { chooseProjectData } from "./choose-project-data.ts";
import type { ChosenData } from "./describe-data.ts";

type Request = RouteRequest<"beginRestore">;

/** Undefined unless the request names a release, or a restore point of the data in its path. */
export async function chooseReleaseData(
  context: BackupContext,
  request: Request,
): Promise<ChosenData | undefined> {
  const selected = select(context, request);
  if (selected === undefined) return undefined;
  const state = context.state.get();
  const { scope, points, replaced, warnings } = selected;
  const data: RestoredData[] = [];
  for (const point of points) data.push(...(await planPoint(context, request, point)));
  data.push(...replaced.map((kept) => toUndoData(state, kept)));
  const saved = [...points.flatMap((point) => point.data), ...replaced];
  const servers = saved.filter(({ isServer }) => isServer).map(({ service }) => service);
  const isAutomatic = request.author === dataReturnAuthor;
  const release = isAutomatic ? undefined : selected.release;
  const store = buildStore(state, { data, scope, release }, servers);
  return { store, data, scope, replaced, release, isAutomatic, warnings };
}

function select({ state: cell }: BackupContext, { params, body }: Request) {
  const state = cell.get();
  const name = params.volume;
  if (body.release !== undefined) {
    if (body.scope !== "project") throw new ApiError("invalid", "`release` needs a project.");
    return { ...selectRelease(state, name, body.release), scope: name };
  }
  const point = findRestorePoint(state, body.id);
  const isNamed =
    body.scope === "project"
      ? point?.namespace === name
      : point?.data.some(({ volume, service }) => name === (body.scope ? service : volume));
  if (point === undefined || !isNamed) return undefined;
  return { ...selectPoint(state, point), scope: point.namespace };
}

async function planPoint(context: BackupContext, request: Request, point: RestorePoint) {
  const state = context.state.get();
  const data: RestoredData[] = [];
  const fromBackups: RestoredData[] = [];
  for (const saved of point.data) {
    if (saved.kind !== "backup") {
      data.push(toRestoredData(state, point, saved));
      continue;
    }
    const find = () => fromBackups.find(({ id }) => id === saved.id);
    if (!find()) {
      const params = { volume: point.namespace };
      const body = { scope: "project", id: saved.id } as const;
      fromBackups.push(...(await chooseProjectData(context, { ...request, params, body })).data);
    }
    const found = find();
    if (found === undefined)
      throw new ApiError(
        "not_found",
        `The backup ${saved.id} of ${saved.volume} on ${nodeName(state, saved.nodeId)} is gone. See: skein volume snapshots ${point.namespace}/`,
      );
    data.push({ ...found, point: point.id });
  }
  return data;
}
