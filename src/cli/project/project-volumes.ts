import type { ServiceView, VolumeView } from "../../api/contract/index.ts";
import {
  describeDeletion,
  planProjectDeletion,
  withoutStandbys,
} from "../../features/volumes/deletion.ts";
import { mountsOf, type ServiceSpec } from "../../model/spec/index.ts";
import { mayMatchVolume } from "../../model/state/index.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

/**
 * Selects the volumes that `down -v` deletes: those that the cluster created for these services and
 * no other service uses. As in Compose, external volumes and folders are kept.
 *
 * @throws CliError `unreachable` if a node is down, since its data would return with it. Pools do
 * not, because the node then deletes them
 */
export async function selectVolumesToDelete(
  { client, signal, note }: Session,
  specs: readonly ServiceSpec[],
  alsoRemoved: readonly ServiceView[],
): Promise<readonly (VolumeView & { readonly description: string })[]> {
  const {
    volumes,
    lost = [],
    unreachable = [],
    unanswered,
  } = await client.call("listVolumes", { signal });
  const all = [...volumes, ...lost, ...unreachable];
  const declared = specs.flatMap(listDeclared);
  const isPooled = (source: string) =>
    all.some(({ name, role }) => role === "primary" && mayMatchVolume(source, name));
  const nodes = unanswered.map(({ node }) => node).join(", ");
  if (unanswered.length > 0 && !(declared.length > 0 && declared.every(isPooled))) {
    throw new CliError(
      "unreachable",
      `Cannot list the volumes of ${nodes}, so nothing was removed. Try again later, or leave -v out. See: skein status`,
    );
  }
  if (unanswered.length > 0)
    note(
      `warning: cannot reach ${nodes}. Primaries and standbys there are deleted when the node returns; its other volumes are kept.\n`,
    );
  const { deleted, spared } = planProjectDeletion(withoutStandbys(all), {
    namespace: specs[0]?.namespace,
    services: [...specs, ...alsoRemoved].map(({ namespace, name }) => `${namespace}/${name}`),
    declares: (volume) => declared.some((source) => mayMatchVolume(source, volume)),
  });
  for (const { volume, why } of spared)
    note(
      `warning: the volume ${volume.name} on ${volume.node} is kept: ${why}. Once nothing needs its data: skein volume rm VOLUME --node NODE\n`,
    );
  return deleted.map((view) => ({ ...view, description: describeDeletion(view, all) }));
}

function listDeclared({ template, volumes }: ServiceSpec): readonly string[] {
  return mountsOf(template).flatMap(({ kind, source, delivery: sync }) =>
    kind === "volume" &&
    source !== undefined &&
    sync === undefined &&
    !volumes?.[source]?.isExternal
      ? source
      : [],
  );
}
