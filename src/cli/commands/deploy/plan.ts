import type { WhatIfView } from "../../../api/contract/index.ts";
import { checkExternalVolumes } from "../../../client/deploy/check-external-volumes.ts";
import { checkWriters } from "../../../client/deploy/check-writers.ts";
import { type PrepareOptions, prepareDeploy } from "../../../client/deploy/prepare.ts";
import { isKubernetesManifest } from "../../../compose/load/file-kinds.ts";
import type { ParseManifestOptions } from "../../../compose/parse-manifest.ts";
import { pluralize } from "../../../lib/index.ts";
import { parseBytes } from "../../../lib/units.ts";
import { readCpuMillis } from "../../../model/spec/scalars.ts";
import { describeChanges } from "../../output/format-changes.ts";
import { expandDirectories } from "../../project/kubernetes-files.ts";
import {
  loadManifestFiles,
  type ManifestFlags,
  readManifest,
} from "../../project/manifest-files.ts";
import { warnOfOrphans } from "../../project/orphan-warning.ts";
import { checkProjectCluster } from "../../project/project.ts";
import { withRenameHint } from "../../project/rename-hint.ts";
import { assertNotRenamed } from "../../project/renamed-project.ts";
import { warnOfSharedFolders } from "../../project/shared-folders.ts";
import { noteHaltedUpdates } from "../../rollout/halted-updates.ts";
import { CliError } from "../../session/cli-error.ts";
import { exitCode } from "../../session/exit-code.ts";
import { resolveService, type Session, show } from "../../session/session.ts";
import { formatPendingTask } from "../observe/why.ts";
import { parseScaleArgument } from "./lifecycle.ts";

type PlanOptions = ManifestFlags &
  Pick<PrepareOptions, "onConflict" | "inPlace" | "sync"> & {
    readonly kill?: readonly string[];
    readonly addNode?: readonly string[];
    readonly scale?: readonly string[];
    readonly load?: readonly string[];
    readonly exitCode?: boolean;
    readonly values?: boolean;
  };

/** `skein plan`: previews the effect of a file or a hypothetical event, such as a node failure. */
export async function plan(session: Session, options: PlanOptions): Promise<void> {
  const { kill = [], addNode = [], scale = [] } = options;
  const loads = (options.load ?? []).map(parseLoad);
  const isHypothetical = loads.length + kill.length + addNode.length + scale.length > 0;
  const readsFile = options.file !== undefined || !isHypothetical;
  if (!readsFile) await checkProjectCluster(session, options);
  const files = readsFile
    ? await loadManifestFiles(session, expandDirectories(session, options))
    : undefined;
  if (files?.files.some(isKubernetesManifest)) {
    const { upKubernetes } = await import("./kubernetes.ts");
    return await upKubernetes(session, { ...options, dryRun: true }, { ...files, names: [] });
  }
  const prepared = files
    ? await prepareDeploy(session, await readProject(session, options, files), {
        isDryRun: true,
        onConflict: options.onConflict,
        inPlace: options.inPlace,
        sync: options.sync,
        files,
      })
    : undefined;
  const { services = [], secrets } = (await prepared?.values.store()) ?? {};
  const adoptions = prepared?.adoptions ?? [];
  // The files may be pipes, which cannot be read twice.
  const projectWith = async (service: string, besides?: string) =>
    services.find(({ namespace, name }) => name === service && namespace !== besides)?.namespace;
  const scopedSession = files
    ? { ...session, project: async () => services[0]?.namespace, projectWith }
    : session;
  const scaled: { namespace: string; name: string; replicas: number }[] = [];
  for (const { name, replicas } of scale.map(parseScaleArgument)) {
    const { namespace, name: service } = await resolveService(scopedSession, name);
    scaled.push({ namespace, name: service, replicas });
  }
  const load = await Promise.all(
    loads.map(async ({ service, ...amounts }) => {
      // A service in the file need not be deployed yet.
      const { namespace, name } =
        services.find((each) => [each.name, `${each.namespace}/${each.name}`].includes(service)) ??
        (await resolveService(scopedSession, service));
      return { namespace, name, ...amounts };
    }),
  );
  const namespace = services[0]?.namespace;
  const view = await session.client
    .call("whatIf", {
      ...(options.values && { query: { values: "true" as const } }),
      body: {
        services,
        ...(namespace && adoptions.length > 0 && { takeover: { namespace, adoptions } }),
        scale: scaled,
        kill: [...kill],
        addNodes: addNode.map(parseNodeSize),
        ...(load.length > 0 && { load }),
      },
      signal: session.signal,
    })
    .catch(async (error: unknown) => {
      throw files && namespace ? await withRenameHint(session, error, { namespace, files }) : error;
    });
  show(session, view, () => formatPlan(view, namespace, { hasMore: secrets !== undefined }));
  if (files) {
    warnOfOrphans(session, files, view.others);
    await checkWriters(session, services, { files, onlyWarns: true });
    await checkExternalVolumes(session, services, { onlyWarns: true });
    await warnOfSharedFolders(session, services);
  }
  if (view.stopsFirst) session.note(`notice: ${view.stopsFirst}\n`);
  for (const notice of view.protection ?? []) session.note(`notice: ${notice}\n`);
  for (const notice of view.notices ?? []) session.note(`warning: ${notice}\n`);
  await noteHaltedUpdates(session, view.changes);
  // Task moves in other projects are not caused by an unchanged file.
  const moved = view.services.filter(
    (each) => isHypothetical || isInProject(services[0]?.namespace, each),
  );
  const isChange =
    secrets !== undefined ||
    moved.length > 0 ||
    view.changes.some(({ action }) => action !== "none");
  if (options.exitCode && isChange) session.setExitCode(exitCode.changes);
}

/** Reads the manifest, and refuses a renamed project as `up` does. */
async function readProject(session: Session, options: PlanOptions, files: ParseManifestOptions) {
  const manifest = readManifest(session, options, files);
  const { clusterId } = await session.client.call("status", { signal: session.signal });
  await assertNotRenamed(session, { files, manifest, clusterId });
  return manifest;
}

/** Formats the plan. Tasks outside `project` are listed separately, as they may move anyway. */
function formatPlan(
  view: WhatIfView,
  project: string | undefined,
  more: { readonly hasMore: boolean },
): string {
  const changes =
    view.changes.length === 0 ? "" : describeChanges({ index: 0, ...view }, false, more);
  const isOwn = (each: ServiceEntry) => isInProject(project, each);
  // Without a quorum, the line of a fenced volume says that its tasks stop.
  const mayStop = view.undecided !== "" && (view.volumes ?? []).length > 0;
  // A rerun is a detail that no changed field explains.
  const runsAgain = view.changes.some(({ details, fields = [] }) => details.length > fields.length);
  const none =
    mayStop || runsAgain || view.services.some(isOwn) ? "" : "no task would start, stop or move\n";
  const others = formatTaskMoves(view, (each) => !isOwn(each));
  const incomplete = view.isComplete
    ? ""
    : "The plan is incomplete: the simulation reached its limit.\n";
  const undecided = view.undecided === "" ? "" : `${view.undecided}\n`;
  const loads = (view.loads ?? []).map(
    ({ service, replicas, reason }) =>
      `${service}: ${pluralize(replicas, "replica")} for ${reason}\n`,
  );
  return [
    changes,
    ...loads,
    none,
    formatTaskMoves(view, isOwn),
    others && `In other projects, including changes already in progress:\n${others}`,
    incomplete,
    view.publicAddress ? `${view.publicAddress}\n` : "",
    undecided,
  ].join("");
}

type ServiceEntry = { readonly service: string };

function isInProject(project: string | undefined, { service }: ServiceEntry): boolean {
  return project === undefined || service.startsWith(`${project}/`);
}

function formatTaskMoves(
  { services, pending, volumes = [] }: WhatIfView,
  isShown: (entry: ServiceEntry) => boolean,
): string {
  const waiting = new Set(pending.map(({ service, slot, node }) => `${service}.${node ?? slot}`));
  const moves = services.filter(isShown).flatMap(({ service, before, after, moves: list }) => [
    `${service}: ${before} -> ${pluralize(after, "task")}\n`,
    ...list.map(({ slot, from, to }) => {
      const end = waiting.has(`${service}.${slot}`) ? "pending" : "stopped";
      return `  ${slot}  ${from ?? "new"} -> ${to ?? end}\n`;
    }),
  ]);
  const effects = volumes
    .filter(({ namespace }) => isShown({ service: `${namespace}/` }))
    .map(({ name, effect }) => `volume ${name} ${effect}\n`);
  return [...moves, ...effects, ...pending.filter(isShown).map(formatPendingTask)].join("");
}

/** Parses `web=200`, `web=1.5cpu` or `web=200,1.5cpu`. */
function parseLoad(text: string) {
  const [, service, requests = "0", cpus = "0"] =
    /^([^=]+)=(?=.)(?:(\d{1,9})(?:,(?=.)|$))?(?:(\d{1,6}(?:\.\d+)?)cpus?)?$/i.exec(text) ?? [];
  if (service === undefined) {
    throw new CliError(
      "usage",
      `"${text}" is not a load. Write for example web=200 (concurrent requests) or web=3cpu`,
    );
  }
  return { service, concurrency: Number(requests), cpuMillis: Number(cpus) * 1_000 };
}

/** Parses `4cpu/8g`. */
function parseNodeSize(text: string): { readonly cpuMillis: number; readonly memoryBytes: number } {
  const [, cpu = "", memory = ""] = /^([\d.]+)cpus?\/([\d.]+ ?[a-z]*)$/i.exec(text) ?? [];
  const cpuMillis = readCpuMillis(cpu);
  const memoryBytes = parseBytes(memory);
  if (cpuMillis !== undefined && memoryBytes !== undefined && memoryBytes > 0) {
    return { cpuMillis, memoryBytes };
  }
  throw new CliError("usage", `"${text}" is not a node size. Write for example 4cpu/8g`);
}
