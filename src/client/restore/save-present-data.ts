// Backs up the data that a restore is going to delete, for lack of room to keep it.

import type { RouteInput } from "../../api/contract/routes.ts";
import type { Restore } from "../../model/state/backups/restore-record.ts";
import { isDeletedFirst } from "../../model/state/backups/restores.ts";
import type { RolloutContext } from "../rollout/context.ts";
import { ClientError } from "../rollout/errors.ts";
import { withProgress } from "./volume-progress.ts";

type Saved = NonNullable<RouteInput<"advanceRestore">["body"]["saved"]>;

/** The services are stopped, so the backups have every write. */
export async function savePresentData(context: RolloutContext, restore: Restore): Promise<Saved> {
  const { client, signal } = context;
  const saved: Saved = [];
  for (const { volume, node } of restore.data.filter((data) => isDeletedFirst(restore, data))) {
    const isSaved = () => saved.some((backup) => backup.volume === volume && backup.node === node);
    // One backup covers several volumes.
    if (isSaved()) continue;
    const stream = client.stream("backupVolume", { params: { volume }, body: {}, signal });
    for await (const step of withProgress(context, stream)) {
      const { backup, repository } = step;
      if (backup && repository)
        saved.push({ volume: backup.volume, node: step.node, repository, id: backup.id });
    }
    if (!isSaved())
      throw new ClientError(
        "failed",
        `${volume} on ${node} was not backed up. See: skein backup --status`,
      );
  }
  return saved;
}
