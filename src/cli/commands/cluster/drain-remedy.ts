import type { NodeDetail, ServiceView, VolumeView } from "../../../api/contract/index.ts";
import { formatExportCommand } from "../../output/export-command.ts";
import type { Session } from "../../session/session.ts";

const pinnedTaskNote = "A task stays on the node that has its volume.";

/** Suggests how to move the tasks that block a drain: add capacity, or move their volumes. */
export async function suggestDrainRemedy(
  session: Session,
  { name, pendingReasons = [] }: NodeDetail,
): Promise<string> {
  const { client, signal } = session;
  const pinningVolumes = pendingReasons.map(({ details }) => details.volume);
  const volumes = [...new Set(pinningVolumes.filter((each) => each !== undefined))];
  if (volumes.length === 0) return "It moves when there is capacity. ";
  const volumeList = await client.call("listVolumes", { signal }).catch(() => undefined);
  // Without the volume list no target is safe: it might hold another replica's data.
  if (volumeList === undefined) return `${pinnedTaskNote} See: skein volume ls\n`;
  const services = await client.call("listServices", { query: {}, signal });
  const nodes = (await client.call("listNodes", { signal }))
    .filter((node) => node.status === "ready" && node.eligibility === "active" && !node.isCordoned)
    .sort((a, b) => a.tasks - b.tasks)
    .map((each) => each.name);
  const moves = volumes.map((volume) => {
    if (volume.startsWith("/")) {
      return `To move the host path ${volume}, stop its services and copy it yourself. Then: skein volume adopt ${volume} --node NODE --from ${name}\n`;
    }
    // A service's anonymous volumes move together, so any of them will do.
    const source =
      volumeList.volumes.find((each) => each.storage === volume && each.node === name)?.name ??
      volume;
    const copies = volumeList.volumes.filter((each) => each.name === source);
    const move = suggestVolumeMove(
      session,
      { volume: source, from: name },
      { copies, services, nodes },
    );
    if (!volume.includes("/")) return move;
    return `${move}Or to start ${volume} on new anonymous volumes: skein volume reset ${volume} --node ${name}\n`;
  });
  const rest = pinningVolumes.includes(undefined) ? "The others move when there is capacity. " : "";
  return `${pinnedTaskNote}\n${[...new Set(moves)].join("")}${rest}`;
}

type MoveContext = {
  /** The copies of the volume on all nodes. */
  readonly copies: readonly VolumeView[];
  readonly services: readonly ServiceView[];
  /** Schedulable nodes, least loaded first. */
  readonly nodes: readonly string[];
};

function suggestVolumeMove(
  session: Session,
  { volume, from }: { readonly volume: string; readonly from: string },
  { copies, services, nodes }: MoveContext,
): string {
  const holders = (...statuses: readonly string[]) =>
    copies.filter(({ status }) => statuses.includes(status)).map(({ node }) => node);
  // These nodes hold the data of other replicas.
  const taken = holders("used", "kept").filter((node) => node !== from);
  const free = nodes.filter((node) => !taken.includes(node));
  // Prefer a node where no copy would be overwritten.
  const spare = holders("left", "unused");
  const target = free.find((node) => !spare.includes(node)) ?? free[0];
  if (target === undefined)
    return `No other node can take the volume, so add one. To save it meanwhile: ${formatExportCommand(session, volume, from)}\n`;
  const constrained = findConstrainedService(copies, services);
  if (constrained !== undefined)
    return `${constrained} has placement constraints: choose a node that meets them, or change them first. Then: skein volume copy ${volume} --to NODE --from ${from}\n`;
  return spare.includes(target)
    ? `${target} has another copy, perhaps with newer data. To save that one: ${formatExportCommand(session, volume, target)}\n` +
        `To delete it, and move this one there: skein volume copy ${volume} --to ${target} --from ${from} --replace\n`
    : `To move it: skein volume copy ${volume} --to ${target} --from ${from}\n`;
}

/** Finds a service that uses the volume and has placement constraints. */
function findConstrainedService(
  copies: readonly VolumeView[],
  services: readonly ServiceView[],
): string | undefined {
  const users = copies.flatMap((each) => each.services);
  return services
    .filter(({ spec }) => spec.placement.constraints.length > 0)
    .map(({ namespace, name }) => `${namespace}/${name}`)
    .find((key) => users.includes(key));
}
