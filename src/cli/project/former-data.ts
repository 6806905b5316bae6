// Finds the data that a project has under an earlier name.

import type { ServiceView, VolumeView } from "../../api/contract/index.ts";
import {
  builtImageName,
  isLocalMount,
  type Manifest,
  mountsOf,
  repositoryOf,
  type ServiceSpec,
} from "../../model/spec/index.ts";
import { mayMatchVolume } from "../../model/state/index.ts";
import type { Session } from "../session/session.ts";
import type { ServiceImage } from "./deployment-history.ts";

/** A namespace that may be the project under an earlier name. */
export type FormerName = {
  readonly namespace: string;
  /** The folder that it was deployed from, unless that is the project's, and what was in it. */
  readonly gone?: {
    readonly folder: string | undefined;
    readonly services: readonly ServiceImage[];
  };
};

type FormerData = FormerName & { readonly volumes: readonly string[] };

/** Returns the candidates whose data the manifest would leave behind. None if it is deployed. */
export async function findFormerData(
  { client, signal }: Session,
  manifest: Manifest,
  candidates: readonly FormerName[],
): Promise<readonly FormerData[]> {
  const deployed = await client.call("listServices", { query: {}, signal });
  const servicesIn = (namespace: string) => deployed.filter((each) => each.namespace === namespace);
  const isDeclared = ({ name }: ServiceView) =>
    manifest.services.some((each) => each.name === name);
  if (servicesIn(manifest.namespace).some(isDeclared)) return [];
  const similar = candidates.filter((each) =>
    mayBeSame(manifest, each, servicesIn(each.namespace)),
  );
  if (similar.length === 0) return [];
  const { volumes, unreachable = [], unanswered } = await client.call("listVolumes", { signal });
  const found: FormerData[] = [];
  for (const former of similar) {
    const { namespace } = former;
    const countsAnonymous = hasMostServices(manifest, former, servicesIn(namespace));
    const names = [...volumes, ...unreachable]
      .filter(({ labels }) => countsAnonymous || labels["skein.service"] === undefined)
      .filter((volume) => isLeftBehind(manifest, namespace, volume))
      .map(({ name }) => name);
    // A node that is down lists no volumes, so the deployed services have to tell.
    if (unanswered.length > 0) {
      const mounted = servicesIn(namespace).flatMap(({ spec }) => listWrittenVolumes(spec));
      names.push(...mounted.filter((name) => hasSuccessor(manifest, namespace, name)));
    }
    if (names.length > 0) found.push({ ...former, volumes: [...new Set(names)] });
  }
  return found;
}

/**
 * Whether a namespace's services resemble the manifest's. In the same folder, a name or an image is
 * enough. Any project may have been in a folder that is gone, so there equal names need equal images.
 */
function mayBeSame(
  { services }: Manifest,
  { namespace, gone }: FormerName,
  deployed: readonly ServiceView[],
): boolean {
  const hasImageOf = (old: ServiceImage, { name, template }: ServiceSpec) =>
    [repositoryOf(template.image), builtImageName(namespace, name)].includes(
      repositoryOf(old.image),
    );
  if (gone === undefined)
    return (
      deployed.length === 0 ||
      deployed.some((old) =>
        services.some((spec) => spec.name === old.name || hasImageOf(old, spec)),
      )
    );
  const { namesakes } = compareServices(services, gone, deployed);
  const isUnchanged = (old: ServiceImage) =>
    services.some((spec) => spec.name === old.name && hasImageOf(old, spec));
  return namesakes.length > 0 && namesakes.every(isUnchanged);
}

/**
 * An anonymous volume has no name to compare, and unrelated projects often share one service, such
 * as a Redis named `cache`. So for a folder that is gone, most services must have the same names.
 */
function hasMostServices(
  { services }: Manifest,
  { gone }: FormerName,
  deployed: readonly ServiceView[],
): boolean {
  if (gone === undefined) return true;
  const { former, namesakes } = compareServices(services, gone, deployed);
  return 2 * namesakes.length > Math.min(former.length, services.length);
}

/** Lists the services of a folder that is gone, and those whose names the manifest has too. */
function compareServices(
  services: readonly ServiceSpec[],
  gone: NonNullable<FormerName["gone"]>,
  deployed: readonly ServiceView[],
) {
  const former: readonly ServiceImage[] = deployed.length === 0 ? gone.services : deployed;
  const namesakes = former.filter((old) => services.some(({ name }) => name === old.name));
  return { former, namesakes };
}

/** Whether the volume belongs to the former namespace, and the manifest would start a new one. */
function isLeftBehind(manifest: Manifest, former: string, volume: VolumeView): boolean {
  const { name, labels, isSynced } = volume;
  const { services } = manifest;
  const anonymousOf = labels["skein.service"];
  if (anonymousOf !== undefined)
    return services.some((spec) => anonymousOf === `${former}/${spec.name}`);
  if (!isSynced) return hasSuccessor(manifest, former, name);
  const mounts = services.flatMap(({ template }) => mountsOf(template));
  const writesFolder = mounts.some((mount) => isLocalMount(mount) && !mount.readOnly);
  return labels["skein.namespace"] === former && writesFolder;
}

/** Whether the manifest has the same volume under its own name, as `store_data` for `shop_data`. */
function hasSuccessor({ namespace, services }: Manifest, former: string, volume: string): boolean {
  if (!volume.includes(former)) return false;
  const successor = volume.replace(former, namespace);
  return services.flatMap(listWrittenVolumes).some((source) => mayMatchVolume(source, successor));
}

function listWrittenVolumes({ template }: ServiceSpec): readonly string[] {
  const sources: string[] = [];
  for (const { kind, source, readOnly } of mountsOf(template))
    if (kind === "volume" && source !== undefined && !readOnly) sources.push(source);
  return sources;
}
