// Decides from a database's files whether a changed image or mount can start on them.
// See docs/design/scheduling.md#updates-of-a-database.

import type { LocalImageInfo } from "../../../../agent/runtime/image-store.ts";
import type { VolumeStore } from "../../../../agent/runtime/index.ts";
import type { Abortable } from "../../../../lib/index.ts";
import {
  compareFileFormats,
  type DatabaseImage,
  findDataPath,
  findDeclaredDataPath,
  parseDatabaseVersion,
  upgradesFiles,
} from "../../../../model/spec/database-server.ts";
import { listVariants } from "../../../../model/spec/images/platform-images.ts";
import { containersOf, withoutPin } from "../../../../model/spec/index.ts";
import { describeOverride, listLeftData } from "../../../../model/spec/overrides.ts";
import { findRestoreOfService } from "../../../../model/state/backups/restores.ts";
import { isKeptByOther } from "../../../../model/state/databases/database-data.ts";
import type { DatabaseStart } from "../../../../model/state/databases/database-start.ts";
import { describeDowngrade } from "../../../../model/state/databases/format-restore.ts";
import { findLocation, nodeName, statusOf } from "../../../../model/state/index.ts";
import { mayHaveRun } from "../../../../scheduler/index.ts";
import type { FilesProblem } from "../../data-checks.ts";
import type { VolumeDeps } from "../volume-deps.ts";
import {
  type DatabaseFiles,
  type DataVolume,
  listDataVolumes,
  type Place,
  readFiles,
  resolvePlace,
  searchVolume,
} from "./data-volumes.ts";
import { describeMisplacedFiles, describeOtherVersion } from "./describe-files.ts";

type Deps = Pick<VolumeDeps, "state" | "observations" | "findImage"> & {
  readonly store: Pick<VolumeStore, "find">;
};

/** A start, with what the node knows about it. */
type Facts = DatabaseStart & {
  readonly image: DatabaseImage;
  readonly previousImage: DatabaseImage | undefined;
  /** Undefined unless the image is a PostgreSQL that states its version. */
  readonly major: string | undefined;
  /** The data directory in the container. */
  readonly path: string | undefined;
  readonly volumes: readonly DataVolume[];
  /** The directory in which the previous image was given its files, if the spec told it. */
  readonly previousPlace: Place | undefined;
};

/** Undefined unless the start is certain to fail, or to leave the files behind. */
export async function checkDatabaseFiles(
  deps: Deps,
  start: DatabaseStart,
  options: Abortable,
): Promise<FilesProblem | undefined> {
  const facts = await collectFacts(deps, start, options);
  const problem = checkDowngrade(deps, facts) ?? (await checkFiles(deps, facts, options));
  if (problem === undefined) return undefined;
  const override = describeOverride(start.spec, start.data.image);
  return { summary: problem.summary, remedy: `${problem.remedy}\n  ${override}` };
}

async function collectFacts(deps: Deps, start: DatabaseStart, options: Abortable): Promise<Facts> {
  const { server, previous } = start;
  let local: LocalImageInfo | undefined;
  for (const variant of listVariants(server)) local ??= await deps.findImage?.(variant, options);
  const image = { image: server.image, environment: local?.environment };
  const previousImage = previous && {
    image: previous.image,
    environment: (await deps.findImage?.(previous.image, options))?.environment,
  };
  const volumes = await listDataVolumes(deps, start, local?.volumes, options);
  const volume = volumes.find(({ storage }) => storage && storage === previous?.mount.name);
  const directory = previous?.directory;
  return {
    ...start,
    image,
    previousImage,
    major: findPostgresMajor(image),
    path: findDataPath(server, image.environment),
    volumes,
    previousPlace: volume && directory !== undefined ? { volume, directory } : undefined,
  };
}

function findPostgresMajor({ image, environment }: DatabaseImage): string | undefined {
  const { product, numbers = [] } = parseDatabaseVersion(image, environment) ?? {};
  return product === "PostgreSQL" && numbers.length > 0 ? numbers.join(".") : undefined;
}

/**
 * The files of other databases state no version, so the images' variables stand in for tags such as
 * `latest`. Only a task that has not stopped yet shows whether its image has run.
 */
function checkDowngrade(deps: Deps, facts: Facts): FilesProblem | undefined {
  const { task, spec, data, previous, image, previousImage } = facts;
  if (facts.major !== undefined || facts.revision === task.revision) return undefined;
  if (previousImage === undefined || previous?.mount.name !== data.mount.name) return undefined;
  if (compareFileFormats(image, previousImage) !== "older") return undefined;
  const state = deps.state.get();
  if (spec.rollsBackDatabase || findRestoreOfService(state, task.service)) return undefined;
  if (!mayHaveRun(task, statusOf(deps.observations.get(), task))) return undefined;
  const location = findLocation(state, data.mount, task.nodeId);
  return describeDowngrade(state, data, { image: previous.image, location });
}

async function checkFiles(
  deps: Deps,
  facts: Facts,
  options: Abortable,
): Promise<FilesProblem | undefined> {
  const { major, path, task } = facts;
  const own = await findOwnFiles(facts, options);
  const found = own.length > 0 ? own : await findOtherFiles(deps, facts, options);
  const readable = found.find(({ version }) => !major || !version || version === major);
  const [first] = found;
  if (first === undefined || (readable !== undefined && own.length > 0)) return undefined;
  if (found.some((files) => isUpgraded(facts, files))) return undefined;
  if (readable === undefined)
    return describeOtherVersion(facts.spec, withoutPin(facts.image.image), major ?? "", first);
  if (path === undefined || hasKeptLayout(facts)) return undefined;
  const state = deps.state.get();
  const node = nodeName(state, task.nodeId);
  const { mount } = facts.previous ?? facts.data;
  const recorded = findLocation(state, mount, task.nodeId)?.database?.service;
  const writer = recorded !== undefined && state.services.has(recorded) ? recorded : task.service;
  const wanted = resolvePlace(facts.volumes, path);
  return describeMisplacedFiles({ service: task.service, writer, node, path, wanted }, readable);
}

/** The files in the data directory. Immich's image keeps them below it, in `data/MAJOR`. */
async function findOwnFiles(facts: Facts, options: Abortable): Promise<readonly DatabaseFiles[]> {
  const { path, major, server, volumes } = facts;
  if (path === undefined) return [];
  const parent = findDeclaredDataPath(server) ?? "/var/lib/postgresql/data";
  const paths = major === undefined ? [path] : [path, `${parent}/${major}`];
  const places = paths.flatMap((each) => resolvePlace(volumes, each) ?? []);
  return await readPlaces(facts, places, options);
}

/** The files that the database would leave behind, if its data directory is empty. */
async function findOtherFiles(
  deps: Deps,
  facts: Facts,
  options: Abortable,
): Promise<readonly DatabaseFiles[]> {
  const { data, major, previous, previousPlace, volumes } = facts;
  const places = previousPlace === undefined ? [] : [previousPlace];
  // A configuration file may give other databases a directory that no spec shows.
  const searchesOwnVolume = major !== undefined && !mayHoldOtherDatabases(deps, facts);
  for (const volume of volumes) {
    const isSearched = volume.isAnonymous
      ? !volume.isDetached && (major !== undefined || previous !== undefined)
      : searchesOwnVolume && volume.storage === data.mount.name;
    const isLeft = listLeftData(facts.spec).includes(volume.name ?? "");
    if (isSearched && !isLeft) places.push(...(await searchVolume(volume)));
  }
  // A new volume for a new major version is how a dump gets loaded.
  return (await readPlaces(facts, places, options)).filter(
    ({ volume, version }) => !major || version === major || volume.storage === data.mount.name,
  );
}

function mayHoldOtherDatabases({ state }: Deps, { task, data, previous }: Facts): boolean {
  if (data.mount.isShared) return previous === undefined;
  const record = findLocation(state.get(), data.mount, task.nodeId)?.database;
  // The service of `previous` makes way, even if the deploy has yet to say so.
  if (record === undefined || record.service === previous?.mount.service) return false;
  return isKeptByOther(state.get(), record, data.mount);
}

/** A daemon that cannot read the engine's disk takes the files to be as the last image left them. */
async function readPlaces(
  { previousPlace, previousImage }: Facts,
  places: readonly Place[],
  options: Abortable,
): Promise<readonly DatabaseFiles[]> {
  const found: DatabaseFiles[] = [];
  for (const place of places) {
    const files = await readFiles(place, options);
    const wasUsed =
      place.volume.storage === previousPlace?.volume.storage &&
      place.directory === previousPlace?.directory;
    if (files === "unreadable" && wasUsed)
      found.push({ ...place, version: previousImage && findPostgresMajor(previousImage) });
    else if (files !== "unreadable" && files !== "none") found.push(files);
  }
  return found;
}

/** In a pod, an init container may do the upgrade. */
function isUpgraded({ spec, image, major }: Facts, { version }: DatabaseFiles): boolean {
  const helpers = containersOf(spec.template).filter(({ role }) => role === "init");
  const images = [image, ...helpers.map(({ template }) => ({ image: template.image }))];
  return Number(version) < Number(major) && images.some(upgradesFiles);
}

/** An entrypoint may choose its own directory. It does so again if it is given the same. */
function hasKeptLayout({ data, previous, image, previousImage }: Facts): boolean {
  if (previous === undefined || previous.mount.name !== data.mount.name) return false;
  if (previous.target !== data.target || previous.directory !== data.directory) return false;
  const before = previousImage?.environment;
  return before === undefined || before["PGDATA"] === image.environment?.["PGDATA"];
}
