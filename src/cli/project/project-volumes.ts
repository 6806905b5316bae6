import type { ServiceView, VolumeView } from "../../api/contract/index.ts";
import { mountsOf, type ServiceSpec } from "../../model/spec/index.ts";
import { mayName } from "../../model/state/index.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

/**
 * What `down -v` deletes with these services: volumes that the cluster has made for them and that
 * nobody else uses. As with Compose, external ones stay, and so does what stands for a folder.
 * @throws CliError `unreachable` while a machine is silent: its data would be back with it
 */
export async function volumesGoingWith(
  { client, signal, note }: Session,
  specs: readonly ServiceSpec[],
  alsoGoing: readonly ServiceView[],
): Promise<readonly VolumeView[]> {
  const { volumes, unanswered } = await client.call("listVolumes", { signal });
  if (unanswered.length > 0) {
    const nodes = unanswered.map(({ node }) => node).join(", ");
    throw new CliError(
      "unreachable",
      `The volumes of ${nodes} are not known now, so nothing was removed. Try again later, or leave -v out. See: skein status`,
    );
  }
  const keys = [...specs, ...alsoGoing].map(({ namespace, name }) => `${namespace}/${name}`);
  const theirs = volumes.filter(
    (volume) =>
      specs.some((spec) => isDeclaredBy(spec, volume.name)) ||
      keys.includes(volume.labels["skein.service"] ?? ""),
  );
  const whyKept = ({ name, isOwn, kind, labels }: VolumeView) => {
    const [user] = volumes
      .filter((copy) => copy.name === name)
      .flatMap(({ services, containers }) => [...services, ...containers.map((each) => each.name)])
      .filter((key) => !keys.includes(key));
    if (user !== undefined) return `${user} uses it`;
    if (kind === "plugin") return "its plugin may delete what others use";
    const maker = labels["skein.namespace"] ?? labels["skein.service"]?.split("/")[0];
    return isOwn && maker === specs[0]?.namespace ? undefined : "it was not made for this project";
  };
  const judged = theirs.map((volume) => ({ volume, why: whyKept(volume) }));
  for (const { volume, why } of judged) {
    if (why !== undefined)
      note(`warning: the volume ${volume.name} on ${volume.node} stays: ${why}\n`);
  }
  return judged.flatMap(({ volume, why }) => (why === undefined ? volume : []));
}

function isDeclaredBy({ template, volumes }: ServiceSpec, name: string): boolean {
  return mountsOf(template).some(
    ({ kind, source, delivery }) =>
      kind === "volume" &&
      source !== undefined &&
      delivery === undefined &&
      volumes?.[source]?.isExternal !== true &&
      mayName(source, name),
  );
}
