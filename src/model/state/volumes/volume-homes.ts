import type { NodeId } from "../../../lib/index.ts";
import {
  filledText,
  mountsOf,
  runsPerNode,
  type ServiceSpec,
  type TaskTemplate,
  templateFacts,
  tiesToMachine,
} from "../../spec/index.ts";
import type { Task } from "../task.ts";

/**
 * On which node the data of a named volume lies. A volume is a directory of one node; the
 * replica that used it first bound it, and whoever takes that replica's place goes there.
 * Replicas of one service have one each, as their slots are different places.
 */
export type VolumeHomes = ReadonlyMap<string, NodeId>;

/** While a node works on the files of volumes, no task runs with them on some nodes. */
export type VolumeLock = {
  readonly id: string;
  /** It ends when this node goes away. */
  readonly holder: NodeId;
  readonly volumes: readonly string[];
  readonly nodes: readonly NodeId[];
  /** Follows "is being": `copied from n1 to n2`. */
  readonly purpose: string;
};

/** The volume of a key of {@link VolumeHomes}. */
export function volumeOfPlace(key: string): string {
  return key.slice(0, key.lastIndexOf("#"));
}

/** More of them are forgotten, the oldest first. */
const maxVolumeHomes = 20_000;

/** What the engine calls a volume whose name may be a template, as far as `where` tells. */
export function volumeName(
  source: string,
  spec: ServiceSpec,
  where: Parameters<typeof templateFacts>[1],
): string {
  return filledText(source, () => templateFacts(spec, where));
}

/** The volumes that a task in this slot needs the data of. Empty in a service with one task per node. */
export function boundVolumes(
  spec: ServiceSpec,
  template: TaskTemplate,
  slot: number,
  nameOf = volumeName,
): readonly { readonly volume: string; readonly key: string; readonly isRoaming: boolean }[] {
  if (runsPerNode(spec.mode)) return [];
  return mountsOf(template)
    .filter(tiesToMachine)
    .flatMap(({ kind, source, delivery }) => {
      if (kind !== "volume" || source === undefined) return [];
      const volume = nameOf(source, spec, { slot });
      const isRoaming = delivery?.isRoaming === true;
      // No later task has a use for one that is named after its task.
      return volume !== nameOf(source, spec, { slot, taskId: "0".repeat(12) })
        ? []
        : [{ volume, key: `${volume}#${slot}`, isRoaming }];
    });
}

/** The homes after tasks were created; those that are known stay as they are. */
export function withNewHomes(
  homes: VolumeHomes,
  created: readonly {
    readonly task: Task;
    readonly spec: ServiceSpec;
    readonly template: TaskTemplate;
  }[],
  /** Version 0.1 fills in no templates, and all members have to come to the same. */
  { fillsNames }: { readonly fillsNames: boolean },
): VolumeHomes {
  const found = created.flatMap(({ task, spec, template }) =>
    boundVolumes(spec, template, task.slot, fillsNames ? volumeName : (source) => source)
      .filter(({ isRoaming }) => !isRoaming)
      .map(({ key }) => [key, task.nodeId] as const),
  );
  return withHomes(homes, found);
}

/** The same for homes that are given by their keys. */
export function withHomes(
  homes: VolumeHomes,
  found: readonly (readonly [string, NodeId])[],
): VolumeHomes {
  let next: Map<string, NodeId> | undefined;
  for (const [key, node] of found) {
    if ((next ?? homes).has(key)) continue;
    next ??= new Map(homes);
    next.set(key, node);
  }
  if (next === undefined) return homes;
  return next.size <= maxVolumeHomes ? next : new Map([...next].slice(-maxVolumeHomes));
}

/** The homes without those on nodes that are no members any more: their data is gone. */
export function withoutHomesOn(homes: VolumeHomes, gone: readonly NodeId[]): VolumeHomes {
  if (![...homes.values()].some((node) => gone.includes(node))) return homes;
  return new Map([...homes].filter(([, node]) => !gone.includes(node)));
}
