// Words why a database cannot start on its files, and what to do about it.

import { join, relative } from "node:path";
import { shellQuoteIfNeeded as quote } from "../../../../lib/shell-quote.ts";
import type { ServiceSpec } from "../../../../model/spec/index.ts";
import { upgradeCommand } from "../../../../model/state/backups/restores.ts";
import { serviceKeyOf } from "../../../../model/state/index.ts";
import type { FilesProblem } from "../../data-checks.ts";
import type { DatabaseFiles, Place } from "./data-volumes.ts";

type Start = {
  readonly service: string;
  /** The service that runs on the files. After a refused rename, that is the predecessor. */
  readonly writer: string;
  readonly node: string;
  /** The data directory in the container, and where that is. */
  readonly path: string;
  readonly wanted: Place | undefined;
};

export function describeOtherVersion(
  spec: ServiceSpec,
  image: string,
  major: string,
  files: DatabaseFiles,
): FilesProblem {
  return {
    summary: `The image ${image} has PostgreSQL ${major}, but the files in ${describePlace(files)} are of version ${files.version}`,
    remedy:
      Number(major) > Number(files.version)
        ? describeUpgrade(spec)
        : `Use an image of version ${files.version}.`,
  };
}

function describeUpgrade(spec: ServiceSpec): string {
  if (spec.owner !== undefined)
    return "Load a dump into a new claim, or use an image that upgrades the files, such as pgautoupgrade.";
  return `To upgrade them, run \`${upgradeCommand(serviceKeyOf(spec))}\`. A Git source cannot do that, so run it in a checkout of the commit.`;
}

export function describeMisplacedFiles(start: Start, files: DatabaseFiles): FilesProblem {
  const { service: key, writer, node, path, wanted } = start;
  const place = wanted?.volume.name === undefined ? path : describePlace(wanted);
  const summary = `${key} would start empty in ${place}, because its files are in ${describePlace(files)}`;
  const command = wanted && formatMove(files, wanted, node);
  const remedy =
    command === undefined
      ? "Keep the mount and the data directory as they were."
      : `To move them, run \`skein stop ${writer}\`, then ${command}.`;
  return { summary, remedy };
}

function describePlace({ volume: { name = "", isAnonymous }, directory }: Place): string {
  if (name.startsWith("/")) return join(name, directory.slice(1));
  const volume = `${isAnonymous ? "the anonymous volume" : "volume"} ${name}`;
  return directory === "/" ? volume : `${directory} of ${volume}`;
}

/** Undefined if the target is no storage that could take the files before the start. */
function formatMove(from: Place, to: Place, node: string): string | undefined {
  const [source, target] = [from.volume.name, to.volume.name];
  if (source === undefined || target === undefined) return undefined;
  const areVolumes = !source.startsWith("/") && !target.startsWith("/");
  if (areVolumes && from.directory === to.directory)
    return `this, and deploy again: \`skein volume export ${source} - --node ${node} | skein volume import ${target} - --node ${node}\``;
  if (!from.volume.root || !to.volume.root) return undefined;
  const present = join(from.volume.root, from.directory.slice(1));
  const future = join(to.volume.root, to.directory.slice(1));
  const path = source === target ? relative(present, future) : future;
  // The new directory may be inside the old one.
  const [first = ""] = path.split("/");
  const except = ["", ".."].includes(first) ? "" : ` ! -name ${quote(first)}`;
  const steps = [
    `cd ${quote(present)}`,
    `mkdir -p ${quote(path)}`,
    `chown --reference=. ${quote(path)}`,
    `find . -mindepth 1 -maxdepth 1${except} -exec mv -t ${quote(path)} {} +`,
  ];
  return `this as root on ${node}, and deploy again: \`${steps.join(" && ")}\``;
}
