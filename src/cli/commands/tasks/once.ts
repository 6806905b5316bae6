// Implements `skein once`, which runs a service of the Compose file as a one-off task.

import { randomBytes } from "node:crypto";
import { relative, resolve } from "node:path";
import { isatty } from "node:tty";
import type { ServiceView } from "../../../api/contract/index.ts";
import { checkExternalVolumes } from "../../../client/deploy/check-external-volumes.ts";
import { prepareServices } from "../../../client/deploy/prepare.ts";
import type { ParseManifestOptions } from "../../../compose/parse-manifest.ts";
import {
  buildOneOffSpec,
  containersOf,
  isHookOf,
  type Manifest,
  runsPerNode,
  type ServiceSpec,
  splitShellWords,
  type TaskTemplate,
} from "../../../model/spec/index.ts";
import { describeScheduleOnly } from "../../../model/spec/schedule-only.ts";
import { validateServiceName } from "../../../model/state/validate-names.ts";
import { declareNamedVolumes, generateManifestFile } from "../../deploy/one-off.ts";
import { checkOutdated } from "../../deploy/outdated-dependencies.ts";
import { warnOfPrefixedVolumes } from "../../deploy/prefixed-volumes.ts";
import { requireTerminal } from "../../exec/exec-session.ts";
import { launchOneOff } from "../../exec/launch.ts";
import { withDependencies } from "../../project/dependencies.ts";
import { announceDeployTarget } from "../../project/deploy-target.ts";
import {
  loadManifestFiles,
  type ManifestFlags,
  readManifest,
} from "../../project/manifest-files.ts";
import { assertNotRenamed } from "../../project/renamed-project.ts";
import { selectServices } from "../../project/select-services.ts";
import { followRollout } from "../../rollout/follow.ts";
import { CliError } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import { parseEnvFlags } from "../../session/env-flags.ts";
import type { Session } from "../../session/session.ts";

type OnceOptions = ManifestFlags &
  YesFlag & {
    readonly detach?: boolean;
    readonly rm?: boolean;
    readonly tty?: boolean;
    readonly terminal?: boolean;
    readonly stdin?: boolean;
    readonly deps?: boolean;
    readonly build?: boolean;
    readonly registryAuth?: boolean;
    readonly name?: string;
    readonly env?: readonly string[];
    readonly volume?: readonly string[];
    readonly workdir?: string;
    readonly user?: string;
    readonly entrypoint?: string;
  };

/** Leaves space for the unique suffix. */
const maxNameLength = 50;

/** `skein once SERVICE [CMD...]`: the equivalent of `docker compose run`. */
export async function once(
  session: Session,
  text: string,
  command: readonly string[],
  options: OnceOptions,
): Promise<void> {
  const { client, signal } = session;
  const { detach = false, rm = !detach } = options;
  const problem = options.name === undefined ? undefined : validateServiceName(options.name);
  if (problem !== undefined) throw new CliError("usage", `--name ${problem}. Choose another name.`);
  const streams = resolveStreams(options);
  const { files, manifest } = await readProject(session, text, options);
  const changes = parseOverrides(
    { ...session, environment: files.environment },
    command[0] === "--" ? command.slice(1) : command,
    options,
  );
  const { namespace } = manifest;
  const [target] = selectServices(manifest, [text]);
  if (target === undefined)
    throw new CliError("failed", "There is nothing to run. Name a service of the Compose file.");
  if (target.schedule?.refusesManualRun)
    throw new CliError("failed", describeScheduleOnly(`${namespace}/${target.name}`));
  const { clusterId } = await announceDeployTarget(session, files, manifest);
  await assertNotRenamed(session, { files, manifest, clusterId });

  const deployed = await client.call("listServices", { query: { namespace }, signal });
  const needs = resolveDependencies(
    manifest,
    options.deps === false ? undefined : withoutHooks(manifest, target),
    deployed,
  );
  const name =
    options.name ?? `${text.replace(/.*\//, "").slice(0, maxNameLength)}-run-${randomSuffix()}`;
  const submit = async () => {
    const { build } = options;
    await awaitDependencyRollouts(session, needs.updating, { namespace, deployed });
    await checkOutdated(session, manifest, { needed: needs.present, deployed, files, build });
    const { service, others } = await prepareSpecs(
      session,
      { files, manifest, target, needs },
      options,
    );
    const job = buildOneOffSpec(service, {
      name,
      container: selectContainer(session, service, text),
    });
    const running = deployed.find((each) => each.name === target.name);
    const placement = await resolvePlacement(session, job, running);
    const spec = applyRunSettings({ ...job, placement }, needs, {
      ...streams,
      detach,
      rm,
      changes,
    });
    await warnOfPrefixedVolumes(session, spec, { command: "once", mounts: options.volume });
    await submitWithDependencies(session, [...others, spec], needs);
  };
  const follow = (waiting: Session) =>
    followRollout(waiting, needs.awaited, { namespace, isUpdate: false });
  const dependencies = needs.awaited.size > 0 ? follow : undefined;
  const afterFailure = () => noteFailingDependencies(session, namespace, needs);
  const settings = { ...streams, detach, rm, submit, dependencies, afterFailure };
  await launchOneOff(session, { namespace, name }, settings);
}

/** As in Compose, a one-off command neither runs the hooks of its service nor waits for them. */
function withoutHooks({ services }: Manifest, target: ServiceSpec): ServiceSpec {
  const hooks = new Set(services.filter((job) => isHookOf(job, target)).map(({ name }) => name));
  const dependsOn = target.dependsOn?.filter(({ service }) => !hooks.has(service));
  return { ...target, dependsOn };
}

type Dependencies = ReturnType<typeof resolveDependencies>;

type Project = { readonly files: ParseManifestOptions; readonly manifest: Manifest };

/** Builds images and stores secrets for the service and its missing dependencies. */
async function prepareSpecs(
  session: Session,
  {
    files,
    manifest,
    target,
    needs,
  }: Project & { readonly target: ServiceSpec; readonly needs: Dependencies },
  { build, registryAuth }: OnceOptions,
) {
  // Drop the routes: their passwords belong to the deployed service.
  const services = manifest.services.map((each) =>
    each === target ? { ...target, ingress: [] } : each,
  );
  const only = [target, ...needs.missing];
  const settings = { isDryRun: false, only, keepsValuesInUse: true, build, registryAuth, files };
  const specs = await prepareServices(session, { ...manifest, services }, settings);
  await checkExternalVolumes(session, specs);
  const service = specs.find((each) => each.name === target.name) ?? target;
  return { service, others: specs.filter((each) => each !== service) };
}

type RunSettings = ReturnType<typeof resolveStreams> & {
  readonly detach: boolean;
  readonly rm: boolean;
  readonly changes: Partial<TaskTemplate>;
};

function applyRunSettings(
  job: ServiceSpec,
  { dependsOn }: Dependencies,
  { tty, interactive, detach, rm, changes }: RunSettings,
): ServiceSpec {
  return {
    ...job,
    ...(rm && { removedAtEnd: true }),
    ...(dependsOn.length > 0 && { dependsOn }),
    template: {
      ...job.template,
      ...changes,
      environment: { ...job.template.environment, ...changes.environment },
      engine: { ...job.template.engine, tty, openStdin: interactive },
      ...(!detach && { startsAttached: true }),
    },
  };
}

/** Classifies a service's transitive dependencies. Deployed ones are not updated. */
function resolveDependencies(
  manifest: Manifest,
  dependent: ServiceSpec | undefined,
  deployed: readonly ServiceView[],
) {
  const needed =
    dependent === undefined ? [] : withDependencies(manifest.services, [dependent]).slice(1);
  const isNeeded = (name: string) => needed.some((each) => each.name === name);
  // Also wait for a migration that only a dependency waits for, since that may already run.
  const completions = needed
    .flatMap((each) => each.dependsOn ?? [])
    .filter(({ service, condition }) => condition === "completed" && isNeeded(service));
  const all = Map.groupBy(
    [...(dependent?.dependsOn ?? []), ...completions],
    ({ service }) => service,
  );
  const dependsOn = [...all.values()].flatMap(([on]) => (on ? { ...on, restart: false } : []));
  const findView = (name: string) => deployed.find((each) => each.name === name);
  // A dependency that has not started waits for its own dependencies, possibly for long.
  const withAwaited = (names: readonly string[], isRelevant: (name: string) => boolean) => {
    const found = new Set(names.filter(isRelevant));
    for (const name of found) {
      if (findView(name)?.updated) continue;
      for (const { service } of needed.find((each) => each.name === name)?.dependsOn ?? [])
        if (isRelevant(service)) found.add(service);
    }
    return found;
  };
  const direct = dependsOn.map(({ service }) => service);
  const changing = deployed.filter(isRollingOut).map(({ name }) => name);
  return {
    dependsOn,
    awaited: withAwaited(direct, isNeeded),
    updating: withAwaited(changing, (name) => isNeeded(name) && isActive(findView(name))),
    missing: needed.filter(({ name }) => findView(name) === undefined),
    present: needed.filter(({ name }) => findView(name) !== undefined),
    stopped: deployed.filter(({ name, spec }) => spec.isStopped && isNeeded(name)),
  };
}

/** Waits for rollouts of dependencies. Otherwise a test could pass against the old version. */
async function awaitDependencyRollouts(
  session: Session,
  names: ReadonlySet<string>,
  {
    namespace,
    deployed,
  }: { readonly namespace: string; readonly deployed: readonly ServiceView[] },
): Promise<void> {
  if (names.size === 0) return;
  // An earlier rollback of a dependency is not a failure of these rollouts.
  const changes = deployed
    .filter(({ rollout }) => rollout === "rolled_back")
    .map(({ name }) => ({ namespace, name, action: "none" as const, details: [] }));
  await followRollout(session, names, { namespace, isUpdate: true, changes });
}

function isRollingOut({ job, rollout, running, updated }: ServiceView): boolean {
  return job === null && rollout === "normal" && running > updated;
}

function isActive(service: ServiceView | undefined): boolean {
  return service !== undefined && !service.spec.isStopped;
}

async function submitWithDependencies(
  { client, signal, note }: Session,
  services: ServiceSpec[],
  { stopped, missing }: Dependencies,
): Promise<void> {
  // Do not queue: the client would be gone when the quorum returns.
  const query = { queue: "false" } as const;
  for (const { namespace, name } of stopped) {
    const params = { namespace, name };
    await client.call("steerService", { params, query, body: { action: "start" }, signal });
  }
  const body = { services, dryRun: false, onlyNew: true };
  const { notices } = await client.call("applyServices", { query, body, signal });
  for (const notice of notices) note(`warning: ${notice}\n`);
  for (const { namespace, name } of [...stopped, ...missing])
    note(`starting ${namespace}/${name}, which it depends on\n`);
}

/**
 * Reports failing dependencies. As in Compose, the one-off starts even if they crash right after.
 */
async function noteFailingDependencies(
  { client, signal, note }: Session,
  namespace: string,
  { missing, present }: Dependencies,
): Promise<void> {
  const names = new Set([...missing, ...present].map(({ name }) => name));
  if (names.size === 0) return;
  const services = await client.call("listServices", { query: { namespace }, signal });
  for (const { name, troubles: [first] = [] } of services) {
    if (first === undefined || !names.has(name)) continue;
    note(
      `notice: it depends on ${namespace}/${name}, which is failing: ${first.message}\nSee: skein events ${namespace}/${name}\n`,
    );
  }
}

function randomSuffix(): string {
  return randomBytes(3).toString("hex");
}

/** As in Compose, forwards stdin and allocates a TTY when run from a terminal. */
function resolveStreams({ detach, terminal = true, stdin = true, tty }: OnceOptions) {
  if (detach) return { tty: false, interactive: false };
  if (terminal && tty && stdin) requireTerminal(process);
  return { tty: terminal && (tty ?? [0, 1, 2].every(isatty)), interactive: stdin };
}

/** Returns the template fields that the command line overrides. */
function parseOverrides(
  project: Pick<Session, "environment" | "note">,
  command: readonly string[],
  { env = [], workdir, user, entrypoint }: OnceOptions,
): Partial<TaskTemplate> {
  const program = entrypoint === undefined ? undefined : splitShellWords(entrypoint);
  if (entrypoint !== undefined && program === undefined) {
    throw new CliError(
      "usage",
      `--entrypoint has an unclosed quote: ${entrypoint}\nClose the quote, or remove it.`,
    );
  }
  return {
    environment: parseEnvFlags(env, project),
    // The file's command was written for the file's entrypoint.
    ...((command.length > 0 || program !== undefined) && { command: [...command] }),
    ...(program !== undefined && { entrypoint: [...program] }),
    ...(workdir !== undefined && { workingDirectory: workdir }),
    ...(user !== undefined && { user }),
  };
}

/** Reads the project with the service's profile enabled. `-v` is merged like an override file. */
async function readProject(session: Session, text: string, options: OnceOptions): Promise<Project> {
  const service = text.replace(/.*\//, "");
  const files = { ...(await loadManifestFiles(session, options)), services: [service] };
  const manifest = readManifest(session, options, files);
  if (options.volume === undefined) return { files, manifest };
  selectServices(manifest, [text]);
  const here = session.workingDirectory;
  const project = resolve(here, files.projectPath ?? ".");
  const volumes = options.volume.map((mount) =>
    mount.replace(/^\.[^:]*/, (path) => `./${relative(project, resolve(here, path))}`),
  );
  const override = generateManifestFile("--volume", {
    services: { [service]: { volumes } },
    volumes: declareNamedVolumes(volumes),
  });
  const all = { ...files, files: [...files.files, override] };
  return { files, manifest: readManifest({ ...session, note: () => undefined }, options, all) };
}

/** Selects the named container, or else the main one. */
function selectContainer({ note }: Session, { name, template }: ServiceSpec, text: string) {
  const all = containersOf(template);
  const container =
    all.find((each) => each.name === text) ?? all.find(({ role }) => role === "main");
  if (container === undefined) throw new Error("Every task has a main container.");
  if (all.length > 1) {
    note(
      `notice: ${container.name} runs without the other containers of its pod: it reaches them as ${name}, not as localhost\n`,
    );
  }
  return container;
}

/**
 * Pins the one-off to the node of a running first replica if it uses host paths or synced folders.
 * The scheduler follows recorded data itself, but files that are only read have no record.
 */
async function resolvePlacement(
  { client, signal }: Session,
  { placement, template }: ServiceSpec,
  deployed: ServiceView | undefined,
): Promise<ServiceSpec["placement"]> {
  const hasFiles = template.mounts.some(({ kind, delivery: sync }) =>
    sync === undefined ? kind === "bind" : kind === "volume",
  );
  if (!hasFiles || deployed === undefined || runsPerNode(deployed.spec.mode)) return placement;
  const query = { namespace: deployed.namespace, service: deployed.name };
  const tasks = await client.call("listTasks", { query, signal });
  const first = tasks.find(({ slot, status }) => slot === 1 && status === "running");
  if (first === undefined) return placement;
  const sameNode = { key: "node.id", operator: "==", value: first.nodeId } as const;
  return { ...placement, constraints: [...placement.constraints, sameNode] };
}
