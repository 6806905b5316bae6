// Backs up a project because somebody has asked for it, or for one of its volumes.

import type { NodeId } from "../../../lib/index.ts";
import { findUnloadedDump } from "../../../model/state/backups/restored-dump.ts";
import type { VolumeBackup } from "../../../model/state/backups/volume-backups.ts";
import { describeLoss, locationNodeName } from "../../../model/state/index.ts";
import { awaitsRepository, type Batch, findProject } from "../batches.ts";
import { BackupError } from "../errors.ts";
import { backUpProject, type Coordinator } from "./back-up-project.ts";
import type { BackupDeps, Reporting } from "./backup-deps.ts";

export type BackupRequest = {
  /** Accepts that the repository of the earlier backups is gone. */
  readonly init?: boolean | undefined;
  /** The request is for all data of the volume's project. */
  readonly isForProject?: boolean | undefined;
  /** Leaves out the data of other nodes. */
  readonly node?: NodeId | undefined;
  /** The namespaces of a token that is confined to some. */
  readonly within?: readonly string[] | undefined;
};

/**
 * Data that the backup lacks gets the step `failed`.
 * @throws BackupError if that is data which the request names, or which it needs in order to start.
 */
export async function backUpRequested(
  coordinator: Coordinator,
  volume: string,
  options: BackupRequest & Reporting,
): Promise<void> {
  const { deps } = coordinator;
  const { init, node: only, within, report } = options;
  await deps.catchUp(options);
  const project = findProject(deps.state.get(), volume);
  if (project === undefined)
    throw new BackupError("conflict", `Cannot back up ${volume} now. Its data has just moved.`);
  // A shared volume can draw the token's own into the project of another namespace.
  const isForeign = within !== undefined && !within.includes(project.name);
  const isForProject = options.isForProject === true && !isForeign;
  const isNamed = ({ members }: Pick<Batch, "members">) =>
    isForProject || members.some((member) => member.volume === volume);
  const batches = new Set<Batch>();
  const required = new Set<string>();
  const failures: { readonly volume: string; readonly warning?: string | undefined }[] = [];
  for (const member of project.members) {
    if (member.location.nodeId !== (only ?? member.location.nodeId)) continue;
    const batch = project.batches.find(({ members }) => members.includes(member));
    const isRequired = isNamed(batch ?? { members: [member] });
    if (isForeign && !isRequired) continue;
    if (isRequired) required.add(member.volume);
    const warning = batch
      ? findRefusal(deps, batch, member, { isRequired, volume: isForProject ? undefined : volume })
      : explainNoBatch(deps, member);
    if (warning === undefined) {
      if (batch) batches.add(batch);
      continue;
    }
    const node = locationNodeName(deps.state.get(), member.location);
    failures.push({ volume: member.volume, warning });
    report({ step: "failed", volume: member.volume, node, warning });
  }
  const request = { project: project.name, batches: [...batches], init: init ? [...required] : [] };
  failures.push(...(await backUpProject(coordinator, request, options)));
  const errors = failures.filter((each) => required.has(each.volume)).map(({ warning }) => warning);
  if (errors.length > 0) throw new BackupError("conflict", [...new Set(errors)].join("\n"));
}

/** Only a request that names a restored volume says that its dump has been loaded. */
function findRefusal(
  { clock }: BackupDeps,
  { members, method }: Batch,
  member: VolumeBackup,
  { isRequired, volume }: { readonly isRequired: boolean; readonly volume: string | undefined },
): string | undefined {
  const named = members.filter((each) => each.volume === volume);
  const isLoaded = findUnloadedDump(named, clock.now()) !== undefined;
  const unloaded = isLoaded ? undefined : findUnloadedDump(members, clock.now());
  if (unloaded !== undefined) return `${member.volume} was not backed up. ${unloaded}`;
  if (method !== "stopped" || isRequired) return undefined;
  return `${member.volume} was not backed up, since that stops its tasks. To include it, name the project.`;
}

function explainNoBatch({ state }: BackupDeps, member: VolumeBackup): string {
  const { volume, location } = member;
  if (!location.lost && awaitsRepository(state.get(), member))
    return `Cannot back up ${volume} now. The leader has not opened the cluster's repository yet. Try again later.`;
  return `Cannot back up ${volume}: ${describeLoss(state.get(), volume, location)}. See: skein volume locations`;
}
