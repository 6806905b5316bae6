import type { ServiceView, VolumeView } from "../../api/contract/index.ts";
import { planProjectDeletion } from "../../features/volumes/deletion.ts";
import { mountsOf, type ServiceSpec } from "../../model/spec/index.ts";
import { mayMatchVolume } from "../../model/state/index.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

/**
 * Selects the volumes that `down -v` deletes: those that the cluster created for these services and
 * no other service uses. As in Compose, external volumes and folders are kept.
 *
 * @throws CliError `unreachable` if a node is down, since its data would return with it
 */
export async function selectVolumesToDelete(
  { client, signal, note }: Session,
  specs: readonly ServiceSpec[],
  alsoRemoved: readonly ServiceView[],
): Promise<readonly VolumeView[]> {
  const { volumes, lost = [], unanswered } = await client.call("listVolumes", { signal });
  if (unanswered.length > 0) {
    const nodes = unanswered.map(({ node }) => node).join(", ");
    throw new CliError(
      "unreachable",
      `Cannot list the volumes of ${nodes}, so nothing was removed. Try again later, or leave -v out. See: skein status`,
    );
  }
  const { deleted, spared } = planProjectDeletion([...volumes, ...lost], {
    namespace: specs[0]?.namespace,
    services: [...specs, ...alsoRemoved].map(({ namespace, name }) => `${namespace}/${name}`),
    declares: (volume) => specs.some((spec) => isDeclaredBy(spec, volume)),
  });
  for (const { volume, why } of spared)
    note(
      `warning: the volume ${volume.name} on ${volume.node} is kept: ${why}. Once nothing needs its data: skein volume rm VOLUME --node NODE\n`,
    );
  return deleted;
}

function isDeclaredBy({ template, volumes }: ServiceSpec, name: string): boolean {
  return mountsOf(template).some(
    ({ kind, source, delivery: sync }) =>
      kind === "volume" &&
      source !== undefined &&
      sync === undefined &&
      volumes?.[source]?.isExternal !== true &&
      mayMatchVolume(source, name),
  );
}
