// The deploy steps that take over the containers and data of a Docker Compose project.

import { existsSync, realpathSync } from "node:fs";
import { resolve } from "node:path";
import { probePath } from "../../../agent/runtime/io/path-probe.ts";
import { type DeployContext, DeployError } from "../../../api/client/deploy-context.ts";
import type { TakeoverPlan, TakeoverSteps } from "../../../api/contract/storage/takeover.ts";
import { applyFallbackBehavior } from "../../../compose/parse-manifest.ts";
import { isMountedBy, withDirectories } from "../../../features/takeover/with-directories.ts";
import { markTakenOver } from "../../../model/spec/compose-origin.ts";
import { isLocalMount, type Manifest } from "../../../model/spec/index.ts";
import type { FileSyncOptions } from "../file-sync/options.ts";
import { inspectLocalPaths, type PathChoices } from "./local-paths.ts";
import { findMemberPaths } from "./member-paths.ts";

type Containers = TakeoverSteps["containers"];

type TakeoverFlags = PathChoices & {
  /** Stops conflicting containers without asking. */
  readonly takeOver?: boolean | undefined;
  /** Leaves other containers running that write to the project's storage. */
  readonly shareStorage?: boolean | undefined;
};

export type TakeoverOptions = TakeoverFlags &
  Pick<FileSyncOptions, "files" | "isDryRun" | "only"> & {
    /** Asks whether the listed containers may be stopped. Absent or false: the deploy is refused. */
    readonly confirmStop?: (list: string, areAllReplaced: boolean) => Promise<boolean>;
  };

/**
 * Finds what a project has outside the cluster. Returns the manifest that uses it in place, and the
 * steps for {@link takeOver} if there are any. Changes nothing.
 */
export async function prepareTakeover(
  context: DeployContext,
  manifest: Manifest,
  options: TakeoverOptions,
): Promise<{ readonly manifest: Manifest; readonly steps?: TakeoverSteps }> {
  const plan = await requestPlan(context, manifest, options);
  const containers = plan.steps.containers.filter(
    ({ writes }) => !(writes && options.shareStorage),
  );
  const steps = { ...plan.steps, containers };
  for (const line of describePlan(plan, options.only ?? manifest.services))
    context.note(`${line}\n`);
  if (options.isDryRun)
    for (const each of containers) context.note(`would stop ${describeContainer(each)}\n`);
  else await requireConsent(containers, options);
  const services = withComposeBehavior(manifest.services, plan, options.files).map((spec) =>
    withDirectories(spec, plan.directories),
  );
  const hasSteps = [steps.adoptions, steps.aliases, containers].some(({ length }) => length > 0);
  return { manifest: { ...manifest, services }, ...(hasSteps && { steps }) };
}

/** Marks the services that come from Compose, and gives them the behavior that the plan names. */
function withComposeBehavior(
  services: Manifest["services"],
  { takenOver, behaviors }: TakeoverPlan,
  files: TakeoverOptions["files"],
): Manifest["services"] {
  if (takenOver.length === 0) return services;
  const marked = services.map((spec) =>
    takenOver.includes(spec.name) ? markTakenOver(spec) : spec,
  );
  return applyFallbackBehavior(files, marked, ({ name }) => behaviors[name] ?? "skein");
}

/**
 * For a one-off container: maps the paths that its namespace uses in place, and leaves the rest to
 * sync.
 */
export async function withRecordedDirectories(
  context: DeployContext,
  manifest: Manifest,
  files: TakeoverOptions["files"],
): Promise<Manifest> {
  const { services } = manifest;
  if (!services.some(({ template }) => template.mounts.some(isLocalMount))) return manifest;
  const plan = await requestPlan(context, manifest, { files, isDryRun: true, only: [] });
  const directories = plan.directories.filter(({ node }) => node !== undefined);
  for (const each of directories) context.note(`${describeDirectory(each)}\n`);
  return { ...manifest, services: services.map((spec) => withDirectories(spec, directories)) };
}

/** Adopts the data, stops the containers, and then calls `apply`. */
export async function takeOver<Result>(
  { client, signal, note }: DeployContext,
  { namespace, steps }: { readonly namespace: string; readonly steps: TakeoverSteps },
  apply: () => Promise<Result>,
): Promise<Result> {
  for (const each of steps.containers) note(`stopping ${describeContainer(each)}\n`);
  try {
    await client.call("takeOver", { params: { namespace }, body: steps, signal });
    return await apply();
  } catch (error) {
    if (steps.containers.some(({ isRunning }) => isRunning))
      note(
        "warning: these containers may have been stopped without a replacement. Deploy again, or go back with: docker compose up -d --force-recreate\n",
      );
    throw error;
  }
}

async function requestPlan(
  context: DeployContext,
  manifest: Manifest,
  options: TakeoverOptions,
): Promise<TakeoverPlan> {
  const { namespace, services } = manifest;
  const { client, signal, workingDirectory } = context;
  const folder = resolve(workingDirectory, options.files.projectPath ?? ".");
  const found = await probePath(folder, { signal });
  const isReadable = found !== undefined && found !== "denied";
  const project = isReadable ? realpathSync(folder) : folder;
  const mayBeOnNode = isReadable && !client.transport?.isTunnelled;
  const paths = await inspectLocalPaths(context, services, { ...options, project });
  const memberPaths = findMemberPaths(manifest);
  const body = {
    services: [...services],
    only: options.only?.map(({ name }) => name),
    directory: mayBeOnNode ? { path: project, shareId: found.shareId } : undefined,
    paths: paths.map((local) => ({ ...local, isMemberData: memberPaths.has(local.path) })),
    isFromCompose: options.takeOver ?? false,
  };
  const params = { namespace };
  return await client.call("planTakeover", { params, body, signal, skipValidation: true });
}

async function requireConsent(containers: Containers, options: TakeoverOptions): Promise<void> {
  // The user has stopped the project's other containers already.
  const active = containers.filter(({ isRunning, writes }) => isRunning || writes);
  if (active.length === 0 || options.takeOver) return;
  const lines = active.map((each) => `  ${describeContainer(each)}\n`);
  const list = `These containers run the project, or write to its data, outside Skein:\n${lines.join("")}`;
  const areAllReplaced = active.every(({ writes }) => writes === undefined);
  if (await options.confirmStop?.(list, areAllReplaced)) return;
  const sharing = areAllReplaced
    ? ""
    : "\nIf they are meant to write beside its services, add --share-storage.";
  throw new DeployError(
    "conflict",
    `${list}Nothing was changed. To stop them and keep using their data, deploy with --take-over.${sharing}`,
  );
}

function describeContainer({ name, node, isRunning, writes }: Containers[number]): string {
  const what = writes
    ? `the container ${name} on ${node}, a writer of ${writes}`
    : `the Compose container ${name} on ${node}`;
  return isRunning ? what : `${what}, which would start at the next boot`;
}

function describeDirectory({
  path,
  source,
  node = "its node",
  isLocal,
}: TakeoverPlan["directories"][number]): string {
  return isLocal
    ? `data: ${path}${existsSync(source) ? "" : " (not found locally)"} is used in place, so its services stay on ${node}`
    : `data: ${path} stays ${source} on ${node}; the files here are not used`;
}

function describePlan(
  { directories, steps, warnings }: TakeoverPlan,
  chosen: Manifest["services"],
): readonly string[] {
  const paths = directories.filter(({ path }) => isMountedBy(chosen, path)).map(describeDirectory);
  const adopted = steps.adoptions
    .filter(({ name }) => !directories.some(({ source }) => source === name))
    .flatMap(({ name, node, imageVolumes }) => {
      const items = imageVolumes?.map(
        ({ target }) => `the anonymous volume at ${target} of ${name}`,
      ) ?? [name.startsWith("/") ? name : `the volume ${name}`];
      return items.map((item) => `data: ${item} on ${node} comes from Compose`);
    });
  return [...paths, ...adopted, ...warnings.map((text) => `warning: ${text}`)];
}
