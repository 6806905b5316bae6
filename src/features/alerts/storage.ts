import { quoted } from "../../lib/index.ts";
import { allStorageMounts, describeLoss, locationNodeName } from "../../model/state/index.ts";
import type { Pending } from "../../scheduler/index.ts";
import { type Action, typed } from "./actions.ts";
import { type Finding, ofService } from "./concern.ts";
import type { Scene } from "./scene.ts";
import { sentence } from "./words.ts";

export const lostDataRemedy =
  "import a backup, restore the data and adopt it, or reset the volume to start empty";

export function startEmpty(volume: string, node?: string): Action {
  const command = `skein volume reset ${quoted(volume)}`;
  return typed("Start empty", node === undefined ? command : `${command} --node ${node}`, volume);
}

export function useCopy(volume: string, node: string): Action {
  return typed(
    `Use the files on ${node}`,
    `skein volume adopt ${quoted(volume)} --node ${node}`,
    volume,
  );
}

/** Detects lost data of existing services, including stopped and still running ones. */
export function storageFindings({ state }: Scene): readonly Finding[] {
  return [...(state.storage ?? [])].flatMap(([name, { kind, locations }]) =>
    locations.flatMap((location) => {
      if (location.lost === undefined) return [];
      const node = locationNodeName(state, location);
      const isMember = state.nodes.values().some((each) => each.name === node);
      const users = allStorageMounts(state)
        .filter((mount) => mount.name === name && mount.slot === location.slot)
        .filter(({ service }) => kind !== "path" || location.users.includes(service));
      return users.map(({ service }) => ({
        ...ofService(service, "data_lost", `${name}@${node}`),
        severity: "broken" as const,
        tasks: 1,
        sinceMs: undefined,
        cause: sentence(describeLoss(state, name, location)),
        remedy: sentence(lostDataRemedy),
        actions: [...(isMember ? [useCopy(name, node)] : []), startEmpty(name, node)],
      }));
    }),
  );
}

/** Whether a replica is pending for lost data that has its own alert. */
export function isExplainedBy(losses: readonly Finding[], { service, nodes }: Pending): boolean {
  const { object } = ofService(service, "data_lost");
  return (
    nodes.some(({ decision }) => decision === "lost") &&
    losses.some((each) => each.object === object)
  );
}
