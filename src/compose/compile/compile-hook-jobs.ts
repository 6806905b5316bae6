// Compiles `pre_start` and uncloud's `x-pre_deploy` into jobs that their service waits for.

import { assert } from "../../lib/index.ts";
import { omitEmpty } from "../../model/spec/diff/omit-defaults.ts";
import { buildOneOffSpec } from "../../model/spec/one-off.ts";
import { containersOf } from "../../model/spec/pod.ts";
import { isSwitchedOff } from "../../model/spec/service-queries.ts";
import type {
  DependencySpec,
  EngineOptions,
  Position,
  ServiceSpec,
  TaskTemplate,
} from "../../model/spec/service-spec.ts";
import type { ProjectBudget } from "../load/project-budget.ts";
import { Section } from "../load/section.ts";
import { excerpt } from "../schema/tree.ts";
import {
  type CompiledService,
  readImage,
  reportSecretReferences,
  type ServiceContext,
} from "./compile-service.ts";
import { compileArgv } from "./container/compile-argv.ts";
import { compileVariables } from "./container/compile-environment.ts";
import { compileUpdate } from "./deploy/compile-deploy.ts";
import type { PodGroup } from "./pods/pod-groups.ts";

export const defaultPreDeployTimeoutMs = 300_000;
/** uncloud sets this, so that a shared entrypoint can tell the hook from the service. */
export const preDeployVariable = "UNCLOUD_HOOK_PRE_DEPLOY";
/** Each step lists all steps before it as dependencies. */
const maxSteps = 20;
const maxNameLength = 63;

/** One entry of `pre_start`, or `x-pre_deploy`, as it is written. */
type HookStep = {
  readonly key: NonNullable<ServiceSpec["hook"]>["key"];
  /** The name of its job. */
  readonly name: string;
  /** The name of the Compose service that declares it. */
  readonly member: string;
  readonly position: Position;
  readonly image?: string | undefined;
  readonly command: readonly string[] | undefined;
  readonly environment: Readonly<Record<string, string>>;
  readonly user: string | undefined;
  readonly workingDirectory?: string | undefined;
  readonly isPrivileged: boolean | undefined;
  readonly timeoutMs?: number;
};

/** Reads the hooks of a Compose service, in the order in which they run. */
export function readHookSteps(
  { name: member, section }: { readonly name: string; readonly section: Section },
  context: ServiceContext,
): readonly HookStep[] {
  const { diagnostics } = context;
  const readShared = (step: Section, suffix: string) => {
    const environment = compileVariables(step, context);
    reportSecretReferences(step, environment, context);
    return {
      name: member.slice(0, maxNameLength - suffix.length) + suffix,
      member,
      position: step.position,
      command: compileArgv(step, "command", diagnostics),
      environment,
      user: step.text("user"),
      isPrivileged: step.boolean("privileged"),
    };
  };
  const steps: HookStep[] = [];
  const preDeploy = section.child("x-pre_deploy");
  if (preDeploy !== undefined) {
    const shared = readShared(preDeploy, "-pre-deploy");
    if ((shared.command ?? []).length === 0) {
      const hint = "write `command: PROGRAM ARGUMENTS`";
      diagnostics.problem(shared.position, "`x-pre_deploy` has no `command`", hint);
    }
    steps.push({
      ...shared,
      key: "x-pre_deploy",
      environment: { ...shared.environment, [preDeployVariable]: "true" },
      timeoutMs: preDeploy.durationMs("timeout") ?? defaultPreDeployTimeoutMs,
    });
  }
  const items = section.items("pre_start");
  if (items.length > maxSteps) {
    const message = `\`pre_start\` has ${items.length} steps; at most ${maxSteps} are allowed`;
    diagnostics.problem(section.positionOf("pre_start"), message, "combine some in a script");
    return steps;
  }
  for (const [index, item] of items.entries()) {
    if (!(item instanceof Section)) {
      const hint = "write `- command: PROGRAM ARGUMENTS`";
      diagnostics.problem(item.position, "an entry of `pre_start` must be a map", hint);
      continue;
    }
    steps.push({
      ...readShared(item, `-pre-start-${index + 1}`),
      key: "pre_start",
      image: readImage(item),
      workingDirectory: item.text("working_dir"),
    });
  }
  return steps;
}

type Project = {
  /** By the name of the Compose service. Includes those of inactive profiles. */
  readonly hookSteps: ReadonlyMap<string, readonly HookStep[]>;
  readonly groups: readonly PodGroup[];
  readonly budget: ProjectBudget;
};

/** Returns the services, each with a dependency on its hooks, and the jobs of those hooks. */
export function addHookJobs(
  services: readonly CompiledService[],
  { hookSteps, groups, budget }: Project,
): readonly CompiledService[] {
  const takenNames = new Set([...hookSteps.keys(), ...groups.map(({ name }) => name)]);
  return services.flatMap((service) => {
    const { spec, section } = service;
    // In start order, which unlike the order in the file survives an export.
    const steps = containersOf(spec.template).flatMap(
      ({ name }) => hookSteps.get(name || findOnlyMember(groups, spec)) ?? [],
    );
    if (steps.length === 0) return service;
    const jobs: CompiledService[] = [];
    const earlier: DependencySpec[] = [];
    for (const step of steps) {
      if (takenNames.has(step.name)) {
        const message = `the job of this hook is named \`${excerpt(step.name)}\`, like another service`;
        section.diagnostics.problem(step.position, message, "rename one of the services");
      }
      takenNames.add(step.name);
      const job = buildHookJob(spec, step, earlier);
      budget.spendJson(job, step.position);
      jobs.push({ spec: job, ports: [], rules: [], section, position: step.position });
      earlier.push({
        service: step.name,
        condition: "completed",
        isRequired: true,
        restart: false,
      });
    }
    reportOverlap(service, jobs);
    const dependsOn = [...(spec.dependsOn ?? []), ...earlier];
    return [{ ...service, spec: { ...spec, dependsOn } }, ...jobs];
  });
}

/** The Compose service of a task with one container. With `x-pod` it may have another name. */
function findOnlyMember(groups: readonly PodGroup[], spec: ServiceSpec): string {
  return groups.find(({ name }) => name === spec.name)?.members[0] ?? spec.name;
}

function buildHookJob(
  service: ServiceSpec,
  step: HookStep,
  earlier: readonly DependencySpec[],
): ServiceSpec {
  const containers = containersOf(service.template);
  const container = containers.find(({ name }) => name === "" || name === step.member);
  assert(container !== undefined, "a hook belongs to a container of its service");
  const keepsSlot = step.key === "pre_start";
  const job = buildOneOffSpec(service, { name: step.name, container, keepsSlot });
  // The job must not run again merely because a dependency is updated.
  const inherited = (service.dependsOn ?? []).map((each) => ({ ...each, restart: false }));
  const dependsOn = [...inherited, ...earlier];
  const { key, timeoutMs } = step;
  return {
    ...job,
    // A disabled job is a service without replicas, and its dependents do not wait for it.
    ...(isSwitchedOff(service) && { mode: { kind: "replicated", replicas: 0 } }),
    hook: {
      key,
      ...(container.name !== "" && { container: container.name }),
      ...(step.image !== undefined && { hasOwnImage: true }),
      ...(timeoutMs !== undefined && { timeoutMs }),
    },
    template: applyStep(
      key === "pre_start" ? keepForPreStart(job.template, step) : job.template,
      step,
    ),
    update: compileUpdate(undefined, { stopsFirst: false }),
    ...(dependsOn.length > 0 && { dependsOn }),
  };
}

/**
 * Compose runs a `pre_start` step without the service's program, privileges and restrictions, so
 * that it can, for example, change the owner of a volume for a service without capabilities.
 */
function keepForPreStart(inherited: TaskTemplate, step: HookStep): TaskTemplate {
  const {
    entrypoint: _entrypoint,
    command: _command,
    deviceRequests: _deviceRequests,
    genericResources: _genericResources,
    engine = {},
    user,
    pullPolicy,
    ...template
  } = inherited;
  const hasServiceImage = step.image === undefined;
  // These decide which hosts it reaches, where its output goes, and who may use its files.
  const { dnsServers, dnsOptions, dnsSearch, extraHosts, logging, userNamespace, umask } = engine;
  const kept: EngineOptions = omitEmpty({
    dnsServers,
    dnsOptions,
    dnsSearch,
    extraHosts,
    logging,
    userNamespace,
    umask,
  });
  return {
    ...template,
    ...(hasServiceImage && user !== undefined && { user }),
    ...(hasServiceImage && pullPolicy !== undefined && { pullPolicy }),
    readOnlyRoot: false,
    capAdd: [],
    capDrop: [],
    engine: kept,
  };
}

/** Overrides what a job inherits with the keys of its step. */
function applyStep(
  { engine: inheritedEngine = {}, ...inherited }: TaskTemplate,
  step: HookStep,
): TaskTemplate {
  const { image, command, user, workingDirectory } = step;
  const { privileged, ...options } = inheritedEngine;
  const engine = { ...options, ...((step.isPrivileged ?? privileged) && { privileged: true }) };
  return {
    ...inherited,
    ...(image !== undefined && { image }),
    ...(command !== undefined && { command: [...command] }),
    ...(user !== undefined && { user }),
    ...(workingDirectory !== undefined && { workingDirectory }),
    environment: { ...inherited.environment, ...step.environment },
    // Other tools select the service's containers by their labels.
    labels: {},
    ...(Object.keys(engine).length > 0 && { engine }),
  };
}

/** Compose stops the old containers before a step runs. Here they keep serving until all succeed. */
function reportOverlap({ spec, section }: CompiledService, jobs: readonly CompiledService[]): void {
  const job = jobs.find((each) => each.spec.hook?.key === "pre_start");
  const written = job?.spec.template.mounts.find(
    ({ kind, source, readOnly }) => kind !== "tmpfs" && source !== undefined && !readOnly,
  );
  if (job === undefined || written === undefined || spec.update.order !== "stop-first") return;
  section.diagnostics.remark(
    job.position,
    `during an update, \`pre_start\` can write to \`${excerpt(written.target)}\` while the previous \`${spec.name}\` still runs`,
    "if it needs the files to itself, use an init container, or stop the service before you deploy",
  );
}
