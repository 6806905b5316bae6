// Compiles one Compose service into a service spec.

import type { ExpansionBudget } from "../../lib/expansion-budget.ts";
import { builtImageName } from "../../model/spec/images/build-spec.ts";
import { isImageName, lowerCaseImageName } from "../../model/spec/images/image-name.ts";
import { neverPulls, refreshAfterMs } from "../../model/spec/images/pull-policy.ts";
import { overrideLabels } from "../../model/spec/overrides.ts";
import { serviceNameRule, servicePattern } from "../../model/spec/service-name.ts";
import { forwardsToReplicas } from "../../model/spec/service-queries.ts";
import type {
  HookSpec,
  Position,
  ServiceSpec,
  TaskTemplate,
} from "../../model/spec/service-spec.ts";
import type { Diagnostics } from "../load/diagnostics.ts";
import { Section } from "../load/section.ts";
import { modes } from "../schema/deploy-keys.ts";
import { excerpt } from "../schema/tree.ts";
import { checkTemplates } from "./check-templates.ts";
import { compileArgv } from "./container/compile-argv.ts";
import { compileEngine } from "./container/compile-engine.ts";
import {
  compileEnvironment,
  compileLabelFiles,
  compileLabels,
  compileVariables,
  type EnvironmentContext,
} from "./container/compile-environment.ts";
import { compileHealthCheck } from "./container/compile-health.ts";
import { compileAutoscale } from "./deploy/autoscale.ts";
import {
  compileMode,
  compileModeKind,
  compilePlacement,
  compileRestart,
  readReplicas,
} from "./deploy/compile-deploy.ts";
import { compileJobRestart, compileSchedule } from "./deploy/compile-job.ts";
import { compileNodeNames, compilePlatform } from "./deploy/compile-node-constraints.ts";
import { compileReplacement } from "./deploy/compile-replacement.ts";
import { compileResources } from "./deploy/compile-resources.ts";
import { compileTriggers } from "./deploy/compile-triggers.ts";
import { compileAccess } from "./ingress/compile-access.ts";
import type { PositionedRule } from "./ingress/compile-ingress.ts";
import { withSecretNames } from "./ingress/ingress-https.ts";
import type { PositionedPort } from "./network/compile-ports.ts";
import { compileFileReferences } from "./storage/compile-file-references.ts";
import type { DeclaredFiles } from "./storage/compile-files.ts";
import { compileMounts } from "./storage/compile-mounts.ts";
import { compileStorage, type Volumes } from "./storage/compile-volumes.ts";

const serviceName = new RegExp(servicePattern);
const maxPathLength = 1_024;

export type ServiceContext = EnvironmentContext & {
  readonly namespace: string;
  readonly volumes: Volumes;
  readonly templateBudget: ExpansionBudget;
  /** Undefined for a service of an inactive profile, whose files may be declared elsewhere. */
  readonly declaredFiles: DeclaredFiles | undefined;
  readonly isRemoval: boolean | undefined;
  /** Whether other services wait for this one to complete. */
  readonly isAwaited: boolean;
  /** The network mode of its whole pod. */
  readonly networkMode: TaskTemplate["networkMode"];
};

/** A service spec, with the source positions of the ports and routes that must be unique. */
export type CompiledService = {
  readonly spec: ServiceSpec;
  readonly ports: readonly PositionedPort[];
  readonly rules: readonly PositionedRule[];
  readonly section: Section;
  readonly position: Position;
};

/** Compiles one service and fills in every default. Reports errors to `diagnostics`. */
export function compileService(
  service: { readonly name: string; readonly position: Position; readonly section: Section },
  context: ServiceContext,
): CompiledService {
  const { name, section } = service;
  const { diagnostics, networkMode } = context;
  checkName(name, service.position, diagnostics);

  const deploy = section.child("deploy");
  const { ports, containerPorts, rules } = compileAccess(section, networkMode);
  const rulePorts = rules.flatMap(({ rule }) => (forwardsToReplicas(rule) ? rule.port : []));
  const container = compileContainer(service, context);
  const probePorts = healthCheckPorts(container);
  const engine = compileEngine(section, { ...context, deploy });
  const placement = compilePlacement(section, deploy, diagnostics);
  const extensions = section.extensions();

  const schedule = compileTriggers(section) ?? compileSchedule(section);
  const isScheduled = section.has("x-schedule") || section.has("triggers");
  const runDeadlineMs = section.child("x-job")?.durationMs("deadline");
  const declared = compileModeKind(deploy, {
    isScheduled,
    isAwaited: context.isAwaited,
    diagnostics,
  });
  // A job has at least one completion, so a disabled job becomes a service with no replicas.
  const isJobOff = declared === "replicated-job" && readReplicas(section) === 0;
  const kind = isJobOff ? "replicated" : declared;
  const { restart, retries } = compileRestarts(section, deploy, { kind, diagnostics });
  const template: TaskTemplate = {
    ...container,
    ...(context.declaredFiles &&
      compileFileReferences(section, context.declaredFiles, container.mounts)),
    exposedPorts: sortedNumbers([...containerPorts, ...rulePorts, ...probePorts]),
    hostPorts: ports.map(({ port }) => port).filter((port) => port.mode === "host"),
    ...compileResources(section, deploy, diagnostics),
    restart,
    ...(engine && { engine }),
    ...(networkMode && { networkMode }),
  };
  if ((engine?.memorySwapBytes ?? 0) > 0 && template.limits.memoryBytes === undefined) {
    section.reject("memswap_limit", "used together with a memory limit", "add `mem_limit`");
  }
  const { position } = service;
  const mode = compileMode(section, deploy, { retries, kind, diagnostics });
  const spec: ServiceSpec = {
    namespace: context.namespace,
    name,
    labels: compileLabels(deploy, diagnostics, overrideLabels),
    mode,
    ...compileAutoscale(section, { mode, template }),
    ...(schedule !== undefined && !isJobOff && { schedule }),
    ...(runDeadlineMs !== undefined && !isJobOff && { runDeadlineMs }),
    template,
    ports: ports.map(({ port }) => port).filter((port) => port.mode === "ingress"),
    ingress: rules.map((rule) => withSecretNames(rule, context)),
    ...compileReplacement(section, deploy, { kind, template, position, diagnostics }),
    placement: {
      ...placement,
      constraints: [
        ...placement.constraints,
        ...compilePlatform(section),
        ...compileNodeNames(section, diagnostics),
      ],
    },
    ...compileStorage(section, template.mounts, context.volumes),
    ...(Object.keys(extensions).length > 0 && { extensions }),
  };
  context.budget.spendJson(spec, position);
  checkTemplates(spec, section, context.templateBudget);
  reportSecretReferences(section, template.environment, context);
  return { spec, ports, rules, section, position };
}

/**
 * uncloud replaces `secret://NAME` in a variable with that secret's value. Passed on unchanged, the
 * reference itself would become the password.
 */
export function reportSecretReferences(
  section: Section,
  environment: TaskTemplate["environment"],
  { declaredFiles, isRemoval }: ServiceContext,
): void {
  // Services of such a file may be running, so `down` must still take it.
  if (isRemoval) return;
  for (const [name, value] of Object.entries(environment)) {
    if (!value.startsWith("secret://")) continue;
    const secret = declaredFiles?.secrets.find(({ key }) => value === `secret://${key}`);
    if (secret === undefined) continue;
    section.diagnostics.neverIgnored(
      section.pairs("environment").get(name)?.position ?? section.position,
      `uncloud's \`secret://\` in the variable \`${excerpt(name)}\` is not supported yet`,
      `mount it with \`secrets\` and read \`/run/secrets/${excerpt(secret.key)}\`, or write \`\${VARIABLE}\``,
    );
  }
}

/** A job has its own retry count. Other services are restarted on their node. */
function compileRestarts(
  section: Section,
  deploy: Section | undefined,
  {
    kind,
    diagnostics,
  }: { readonly kind: ServiceSpec["mode"]["kind"]; readonly diagnostics: Diagnostics },
): { readonly restart: TaskTemplate["restart"]; readonly retries: number } {
  const policy = compileRestart(section, deploy);
  if (kind === "replicated-job" || kind === "global-job") {
    const isImplied = deploy?.choice("mode", modes) !== kind && !section.has("x-schedule");
    return compileJobRestart(section, deploy, { policy, isImplied, diagnostics });
  }
  if (section.has("x-job") && readReplicas(section) !== 0) {
    const message = "`x-job` is for jobs only";
    const hint = "write `deploy: {mode: replicated-job}`, or remove `x-job`";
    diagnostics.problem(section.positionOf("x-job"), message, hint);
  }
  // In Docker, 0 attempts means unlimited.
  const { maxAttempts, ...unbounded } = policy;
  return { restart: maxAttempts === 0 ? unbounded : policy, retries: 0 };
}

/** Returns the port of an HTTP or TCP health check, which the daemon must be able to reach. */
function healthCheckPorts(container: Pick<TaskTemplate, "healthCheck">): readonly number[] {
  const test = container.healthCheck?.test;
  return test === undefined || test.kind === "command" ? [] : [test.port];
}

type ContainerPart = Omit<
  TaskTemplate,
  "exposedPorts" | "hostPorts" | "limits" | "reservations" | "restart"
>;

function compileContainer(
  service: { readonly name: string; readonly position: Position; readonly section: Section },
  context: ServiceContext,
): ContainerPart {
  const { section } = service;
  const { diagnostics } = context;
  const entrypoint = compileArgv(section, "entrypoint", diagnostics);
  const command = compileArgv(section, "command", diagnostics);
  const workingDirectory = section.text("working_dir");
  const user = section.text("user");
  const hostname = section.text("hostname");
  const stopSignal = compileStopSignal(section);
  return {
    image: compileImage(service, context),
    ...compilePullPolicy(section),
    ...(entrypoint && { entrypoint: [...entrypoint] }),
    ...(command && { command: [...command] }),
    environment: compileEnvironment(section, context),
    ...(workingDirectory !== undefined && { workingDirectory }),
    ...(user !== undefined && { user }),
    ...(hostname !== undefined && { hostname }),
    labels: { ...compileLabelFiles(section, context), ...compileLabels(section, diagnostics) },
    mounts: [...compileMounts(service, context)],
    init: section.boolean("init") ?? false,
    readOnlyRoot: section.boolean("read_only") ?? false,
    capAdd: compileCapabilities(section, "cap_add", diagnostics),
    capDrop: compileCapabilities(section, "cap_drop", diagnostics),
    ...compileHealthCheck(section, diagnostics),
    ...compileHooks(section, context),
    ...(stopSignal !== undefined && { stopSignal }),
    stopGracePeriodMs: section.durationMs("stop_grace_period") ?? 10_000,
  };
}

function checkName(name: string, position: Position, diagnostics: Diagnostics): void {
  if (serviceName.test(name)) return;
  const suggestion = name
    .replace(/[^A-Za-z0-9._-]+/g, "-")
    .replace(/^[._-]+/, "")
    .slice(0, 63);
  diagnostics.problem(
    position,
    `\`${excerpt(name)}\` is not a valid service name: ${serviceNameRule}`,
    serviceName.test(suggestion) ? `write \`${suggestion}\`` : "rename the service",
  );
}

const imageIdPattern = /^(?:sha256:[a-f0-9]+|[a-f0-9]{64})$/;

function compileImage(
  service: { readonly name: string; readonly position: Position; readonly section: Section },
  { namespace, diagnostics }: ServiceContext,
): string {
  const { name, position, section } = service;
  if (!section.has("image")) {
    if (section.has("build")) return builtImageName(namespace, name);
    const message = `the service \`${excerpt(name)}\` has no \`image\``;
    diagnostics.problem(position, message, "name the image to run");
    return "";
  }
  return readImage(section) ?? "";
}

/** Reads and checks the `image` of a service or hook. */
export function readImage(section: Section): string | undefined {
  const image = section.text("image");
  if (image === undefined) return undefined;
  // For the process runtime, the image is the path of a program or directory on the host.
  const isPath = image.startsWith("/") && image.length <= maxPathLength;
  if (!isPath && !isImageName(image)) {
    const suggestion = lowerCaseImageName(image);
    const hint =
      suggestion && `write \`${suggestion}\`: image names must be lower case, except for the tag`;
    section.reject("image", "the name of an image such as `example/web:1.2`", hint);
  } else if (imageIdPattern.test(image)) {
    const message = "`image` is an image ID, which is valid only in the engine that has it";
    const hint = "give the image a tag, and use that name";
    section.diagnostics.problem(section.positionOf("image"), message, hint);
  }
  return image;
}

/** Normalises a signal name to the form `SIGTERM`. Numbers are kept. */
function compileStopSignal(section: Section): string | undefined {
  const signal = section.text("stop_signal")?.toUpperCase();
  if (signal === undefined) return undefined;
  if (/^[1-9]\d?$/.test(signal)) return signal;
  if (!/^(?:SIG)?[A-Z][A-Z0-9]{1,9}(?:[+-]\d{1,2})?$/.test(signal)) {
    section.reject("stop_signal", "a signal such as `SIGTERM`");
  }
  return signal.startsWith("SIG") ? signal : `SIG${signal}`;
}

/** Strips `CAP_` and sorts, so that spelling and order do not change the spec. */
function compileCapabilities(
  section: Section,
  key: "cap_add" | "cap_drop",
  diagnostics: Diagnostics,
): string[] {
  const names = section.texts(key).map(({ text, position }) => {
    const name = text.toUpperCase().replace(/^CAP_/, "");
    if (!/^[A-Z][A-Z_]{1,39}$/.test(name)) {
      const message = `\`${excerpt(text)}\` is not a capability`;
      diagnostics.problem(position, message, "write a name such as `NET_ADMIN`, or `ALL`");
    }
    return name;
  });
  return [...new Set(names)].sort();
}

export function sortedNumbers(numbers: readonly number[]): number[] {
  return [...new Set(numbers)].sort((left, right) => left - right);
}

/** Compiles the `post_start` and `pre_stop` lifecycle hooks. */
function compileHooks(
  service: Section,
  context: EnvironmentContext,
): Pick<TaskTemplate, "postStart" | "preStop"> {
  const hooksAt = (key: string) =>
    service.items(key).flatMap((item) => {
      const hook = item instanceof Section ? compileHook(item, context) : undefined;
      if (hook !== undefined) return [hook];
      const message = `an entry of \`${key}\` has no \`command\``;
      context.diagnostics.problem(item.position, message, "write `- command: PROGRAM ARGUMENTS`");
      return [];
    });
  const [postStart, preStop] = [hooksAt("post_start"), hooksAt("pre_stop")];
  return { ...(postStart.length > 0 && { postStart }), ...(preStop.length > 0 && { preStop }) };
}

function compileHook(hook: Section, context: EnvironmentContext): HookSpec | undefined {
  const command = compileArgv(hook, "command", context.diagnostics) ?? [];
  const user = hook.text("user");
  const workingDirectory = hook.text("working_dir");
  if (command.length === 0) return undefined;
  return {
    command: [...command],
    environment: compileVariables(hook, context),
    ...(user !== undefined && { user }),
    ...(workingDirectory !== undefined && { workingDirectory }),
    ...(hook.boolean("privileged") && { privileged: true }),
  };
}

/** Compiles `pull_policy` and `pull_refresh_after`. Omits the default policy. */
function compilePullPolicy(service: Section): { readonly pullPolicy?: string } {
  const afterMs = service.durationMs("pull_refresh_after");
  const policy = service.text("pull_policy") ?? (afterMs === undefined ? "missing" : "refresh");
  if (policy === "missing" || policy === "if_not_present") return {};
  if (policy === "refresh") return { pullPolicy: `every_${Math.ceil((afterMs ?? 0) / 1_000)}s` };
  if (!neverPulls(policy) && refreshAfterMs(policy) === undefined) {
    service.reject(
      "pull_policy",
      "`missing`, `always`, `never`, `build`, `daily`, `weekly` or an interval such as `every_12h`",
    );
  }
  return { pullPolicy: policy };
}
