// Implements `skein once`, which runs a service of the Compose file as a one-off task.

import { randomBytes } from "node:crypto";
import { relative, resolve } from "node:path";
import { isatty } from "node:tty";
import type { ServiceView } from "../../../api/contract/index.ts";
import type { ParseManifestOptions } from "../../../compose/parse-manifest.ts";
import { prepareServices } from "../../../features/services/io/deploy/prepare.ts";
import {
  containersOf,
  type Manifest,
  oneOffOf,
  runsPerNode,
  type ServiceSpec,
  splitWords,
  type TaskTemplate,
} from "../../../model/spec/index.ts";
import { serviceNameProblem } from "../../../model/state/names.ts";
import { madeUpFile, namedVolumes } from "../../deploy/one-off.ts";
import { checkOutdated } from "../../deploy/outdated.ts";
import { warnOfPrefixedVolumes } from "../../deploy/prefixed-volumes.ts";
import { requireTerminal } from "../../exec/console.ts";
import { launch } from "../../exec/launch.ts";
import { namedServices, withDependencies } from "../../project/chosen-services.ts";
import { type ManifestFlags, manifestOptions, readManifest } from "../../project/manifest-files.ts";
import { tellWhereabouts } from "../../project/whereabouts.ts";
import { followRollout } from "../../rollout/follow.ts";
import { CliError } from "../../session/cli-error.ts";
import { confirm, type YesFlag } from "../../session/confirm.ts";
import type { Session } from "../../session/session.ts";
import { variablesOf } from "../../session/variables.ts";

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
  const problem = options.name === undefined ? undefined : serviceNameProblem(options.name);
  if (problem !== undefined) throw new CliError("usage", `--name ${problem}.`);
  const streams = streamsOf(options);
  const changes = changesOf(session, command[0] === "--" ? command.slice(1) : command, options);
  const { files, manifest } = await readProject(session, text, options);
  const { namespace } = manifest;
  const [own] = namedServices(manifest, [text]);
  if (own === undefined) throw new CliError("failed", "There is nothing to run.");
  const { isInDoubt } = await tellWhereabouts(session, files, manifest);
  if (isInDoubt) await confirm(session, { yes: options.yes, question: "Run it anyway?" });

  const deployed = await client.call("listServices", { query: { namespace }, signal });
  const needs = needsOf(manifest, options.deps === false ? undefined : own, deployed);
  const name =
    options.name ?? `${text.replace(/.*\//, "").slice(0, maxNameLength)}-run-${uniqueEnd()}`;
  const submit = async () => {
    const { build } = options;
    await untilUpdated(session, needs.updating, { namespace, deployed });
    await checkOutdated(session, manifest, { needed: needs.present, deployed, files, build });
    const { service, others } = await prepared(session, { files, manifest, own, needs }, options);
    const job = oneOffOf(service, { name, container: containerOf(session, service, text) });
    const running = deployed.find((each) => each.name === own.name);
    const placement = await placementOf(session, job, running);
    const spec = asAsked({ ...job, placement }, needs, { ...streams, detach, rm, changes });
    await warnOfPrefixedVolumes(session, spec, { command: "once", mounts: options.volume });
    await submitWith(session, [...others, spec], needs);
  };
  const follow = (waiting: Session) =>
    followRollout(waiting, needs.awaited, { namespace, isUpdate: false });
  const dependencies = needs.awaited.size > 0 ? follow : undefined;
  const afterFailure = () => noteTroubles(session, namespace, needs);
  const how = { ...streams, detach, rm, submit, dependencies, afterFailure };
  await launch(session, { namespace, name }, how);
}

type Needs = ReturnType<typeof needsOf>;

type Project = { readonly files: ParseManifestOptions; readonly manifest: Manifest };

/** Builds images and stores secrets for the service and its missing dependencies. */
async function prepared(
  session: Session,
  { files, manifest, own, needs }: Project & { readonly own: ServiceSpec; readonly needs: Needs },
  { build, registryAuth }: OnceOptions,
) {
  // Drop the routes: their passwords belong to the deployed service.
  const services = manifest.services.map((each) => (each === own ? { ...own, ingress: [] } : each));
  const only = [own, ...needs.missing];
  const how = { isDryRun: false, only, keepsValuesInUse: true, build, registryAuth, files };
  const specs = await prepareServices(session, { ...manifest, services }, how);
  const service = specs.find((each) => each.name === own.name) ?? own;
  return { service, others: specs.filter((each) => each !== service) };
}

type Asked = ReturnType<typeof streamsOf> & {
  readonly detach: boolean;
  readonly rm: boolean;
  readonly changes: Partial<TaskTemplate>;
};

function asAsked(
  job: ServiceSpec,
  { dependsOn }: Needs,
  { tty, interactive, detach, rm, changes }: Asked,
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
function needsOf(
  manifest: Manifest,
  of: ServiceSpec | undefined,
  deployed: readonly ServiceView[],
) {
  const needed = of === undefined ? [] : withDependencies(manifest, [of]).slice(1);
  const isNeeded = (name: string) => needed.some((each) => each.name === name);
  // Also wait for a migration that only a dependency waits for, since that may already run.
  const completions = needed
    .flatMap((each) => each.dependsOn ?? [])
    .filter(({ service, condition }) => condition === "completed" && isNeeded(service));
  const all = Map.groupBy([...(of?.dependsOn ?? []), ...completions], ({ service }) => service);
  const dependsOn = [...all.values()].flatMap(([on]) => (on ? { ...on, restart: false } : []));
  const viewOf = (name: string) => deployed.find((each) => each.name === name);
  // A dependency that has not started waits for its own dependencies, possibly for long.
  const withAwaited = (names: readonly string[], counts: (name: string) => boolean) => {
    const found = new Set(names.filter(counts));
    for (const name of found) {
      if (viewOf(name)?.updated) continue;
      for (const { service } of needed.find((each) => each.name === name)?.dependsOn ?? [])
        if (counts(service)) found.add(service);
    }
    return found;
  };
  const direct = dependsOn.map(({ service }) => service);
  const changing = deployed.filter(hasUpdateUnderWay).map(({ name }) => name);
  return {
    dependsOn,
    awaited: withAwaited(direct, isNeeded),
    updating: withAwaited(changing, (name) => isNeeded(name) && isAtWork(viewOf(name))),
    missing: needed.filter(({ name }) => viewOf(name) === undefined),
    present: needed.filter(({ name }) => viewOf(name) !== undefined),
    stopped: deployed.filter(({ name, spec }) => spec.isStopped && isNeeded(name)),
  };
}

/** Waits for rollouts of dependencies. Otherwise a test could pass against the old version. */
async function untilUpdated(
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

function hasUpdateUnderWay({ job, rollout, running, updated }: ServiceView): boolean {
  return job === null && rollout === "normal" && running > updated;
}

function isAtWork(service: ServiceView | undefined): boolean {
  return service !== undefined && !service.spec.isStopped;
}

async function submitWith(
  { client, signal, note }: Session,
  services: ServiceSpec[],
  { stopped, missing }: Needs,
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
async function noteTroubles(
  { client, signal, note }: Session,
  namespace: string,
  { missing, present }: Needs,
): Promise<void> {
  const names = new Set([...missing, ...present].map(({ name }) => name));
  if (names.size === 0) return;
  const services = await client.call("listServices", { query: { namespace }, signal });
  for (const { name, troubles: [first] = [] } of services) {
    if (first === undefined || !names.has(name)) continue;
    note(`notice: it depends on ${namespace}/${name}, which is failing: ${first.message}\n`);
  }
}

function uniqueEnd(): string {
  return randomBytes(3).toString("hex");
}

/** As in Compose, forwards stdin and allocates a TTY when run from a terminal. */
function streamsOf({ detach, terminal = true, stdin = true, tty }: OnceOptions) {
  if (detach) return { tty: false, interactive: false };
  if (terminal && tty && stdin) requireTerminal(process);
  return { tty: terminal && (tty ?? [0, 1, 2].every(isatty)), interactive: stdin };
}

/** Returns the template fields that the command line overrides. */
function changesOf(
  session: Session,
  command: readonly string[],
  { env = [], workdir, user, entrypoint }: OnceOptions,
): Partial<TaskTemplate> {
  const program = entrypoint === undefined ? undefined : splitWords(entrypoint);
  if (entrypoint !== undefined && program === undefined) {
    throw new CliError("usage", `--entrypoint has an unclosed quote: ${entrypoint}`);
  }
  return {
    environment: variablesOf(env, session),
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
  const files = { ...(await manifestOptions(session, options)), services: [service] };
  const manifest = readManifest(session, options, files);
  if (options.volume === undefined) return { files, manifest };
  namedServices(manifest, [text]);
  const here = session.workingDirectory;
  const project = resolve(here, files.projectPath ?? ".");
  const volumes = options.volume.map((mount) =>
    mount.replace(/^\.[^:]*/, (path) => `./${relative(project, resolve(here, path))}`),
  );
  const more = madeUpFile("--volume", {
    services: { [service]: { volumes } },
    volumes: namedVolumes(volumes),
  });
  const all = { ...files, files: [...files.files, more] };
  return { files, manifest: readManifest({ ...session, note: () => undefined }, options, all) };
}

/** Selects the named container, or else the main one. */
function containerOf({ note }: Session, { name, template }: ServiceSpec, text: string) {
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
 * Pins the one-off to the first replica's node if it uses host paths or synced folders. The
 * scheduler does that itself only for named volumes.
 */
async function placementOf(
  { client, signal }: Session,
  { placement, template }: ServiceSpec,
  deployed: ServiceView | undefined,
): Promise<ServiceSpec["placement"]> {
  const hasFiles = template.mounts.some(({ kind, delivery }) =>
    delivery === undefined ? kind === "bind" : kind === "volume",
  );
  if (!hasFiles || deployed === undefined || runsPerNode(deployed.spec.mode)) return placement;
  const query = { namespace: deployed.namespace, service: deployed.name };
  const tasks = await client.call("listTasks", { query, signal });
  const first = tasks.find(({ slot, status }) => slot === 1 && status === "running");
  if (first === undefined) return placement;
  const beside = { key: "node.id", operator: "==", value: first.nodeId } as const;
  return { ...placement, constraints: [...placement.constraints, beside] };
}
