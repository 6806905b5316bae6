import { bytesLiteral, durationLiteral } from "../../lib/units.ts";
import { omitDefault, omitEmpty } from "../../model/spec/diff/omit-defaults.ts";
import {
  renderBalance,
  renderHttps,
  renderRouteOptions,
} from "../../model/spec/diff/render-ingress.ts";
import {
  renderFailover,
  renderRollback,
  renderStrategy,
  renderUpdate,
} from "../../model/spec/diff/render-rollout.ts";
import { formatPortSpec, formatRequestedPorts } from "../../model/spec/network/port-claims.ts";
import { namesAddress } from "../../model/spec/network/public-ports.ts";
import { mountSourcesOf } from "../../model/spec/pod.ts";
import { mayBeOneShot } from "../../model/spec/restart-rules.ts";
import { forwardsToReplicas, isJobMode } from "../../model/spec/service-queries.ts";
import type {
  HookSpec,
  Json,
  PortSpec,
  ResourceAmounts,
  ServiceSpec,
  TaskTemplate,
} from "../../model/spec/service-spec.ts";
import { renderAutoscale } from "../compile/deploy/autoscale.ts";
import { defaultRetries } from "../compile/deploy/compile-job.ts";
import { serverDeployKeys } from "../compile/deploy/compile-restart-rules.ts";
import type { DeclaredFiles } from "../compile/storage/compile-files.ts";
import { withExtensions } from "../load/extensions.ts";
import { renderEngine } from "./render-engine.ts";
import { renderFileReferences } from "./render-files.ts";
import type { VolumeRenderer } from "./render-mounts.ts";

type Keys = Readonly<Record<string, Json>>;
export type ServiceRenderContext = {
  readonly files: DeclaredFiles;
  readonly volumes: VolumeRenderer;
};

/** Renders a single-container service as Compose keys, omitting defaults. */
export function renderService(spec: ServiceSpec, context: ServiceRenderContext): Keys {
  const { template } = spec;
  const deploy = renderDeploy(spec);
  // `deploy.replicas` would make a service that may complete restart.
  const { replicas: scale, ...unscaled } = deploy;
  const keys = omitEmpty({
    image: template.image,
    "x-pull-policy": template.pullPolicy,
    entrypoint: template.entrypoint,
    command: template.command,
    environment: template.environment,
    working_dir: template.workingDirectory,
    user: template.user,
    hostname: template.hostname,
    labels: template.labels,
    ports: [...spec.ports, ...template.hostPorts].map((port) =>
      renderPort(namesAddress(spec, port) ? { address: "0.0.0.0", ...port } : port),
    ),
    expose: renderExpose(spec),
    ...context.volumes.renderMounts(spec),
    ...renderFileReferences(template.values ?? [], context.files),
    volumes_from: mountSourcesOf(template).map(
      ({ container, readOnly }) => `${container}${readOnly ? ":ro" : ""}`,
    ),
    init: template.init || undefined,
    read_only: template.readOnlyRoot || undefined,
    cap_add: template.capAdd,
    cap_drop: template.capDrop,
    ...renderHealthCheck(template),
    ...renderEngine(template.engine),
    ...renderHooks(template),
    stop_signal: template.stopSignal,
    stop_grace_period: omitDefault(template.stopGracePeriodMs, 10_000, durationLiteral),
    restart: isJobMode(spec.mode) ? undefined : renderRestartKey(spec, deploy),
    "x-ingress": spec.ingress.map(({ host, path, port, options, https }) => ({
      host,
      path,
      port,
      ...renderHttps(https, context.files.secrets),
      ...renderRouteOptions(options),
    })),
    "x-machines": renderNodeNames(spec),
    "x-placement": omitEmpty({ strategy: spec.placement.strategy }),
    "x-update": renderStrategy(spec),
    "x-balance": renderBalance(spec),
    "x-autoscale": renderAutoscale(spec),
    "x-failover": renderFailover(spec),
    "x-priority": spec.placement.priority,
    ...renderJob(spec),
    ...(spec.mayComplete ? { scale, deploy: unscaled } : { deploy }),
  });
  // Extensions are kept verbatim, since an empty one may be meaningful.
  return withExtensions(keys, spec.extensions ?? {});
}

function renderDeploy(spec: ServiceSpec): Keys {
  const { mode, template, placement } = spec;
  const resources = omitEmpty({
    limits: renderAmounts(template.limits),
    reservations: { ...renderAmounts(template.reservations), ...renderDeviceRequests(template) },
  });
  return omitEmpty({
    ...renderMode(mode),
    endpoint_mode: spec.network?.resolvesToTasks && "dnsrr",
    labels: spec.labels,
    update_config: renderUpdate(spec),
    rollback_config: renderRollback(spec),
    restart_policy: renderRetries(spec) ?? renderRestart(template.restart),
    resources,
    placement: omitEmpty({
      constraints: placement.constraints
        .filter(({ operator }) => operator !== "in")
        .map(({ key, operator, value }) => `${key} ${operator} ${value}`),
      max_replicas_per_node: placement.maxReplicasPerNode,
      preferences: placement.preferences?.map(({ spread }) => ({ spread })),
    }),
  });
}

type Restart = ServiceSpec["template"]["restart"];

/** Renders `restart`, if that key can express the policy. */
function renderRestartKey(spec: ServiceSpec, deploy: Keys): string | undefined {
  const { template, onlyReportsHealth, mayComplete, ingress, autoscale } = spec;
  const { condition, maxAttempts } = template.restart;
  if (!isPlain(template.restart)) return undefined;
  if (condition === "any") {
    if (mayComplete !== undefined) return undefined;
    const isServer = serverDeployKeys.some((key) => key in deploy);
    const wouldComplete = mayBeOneShot(template) && !isServer && ingress.length === 0 && !autoscale;
    // With `x-behavior: compose`, this is not the default.
    return onlyReportsHealth || wouldComplete ? "always" : undefined;
  }
  if (condition === "none") return "no";
  return maxAttempts === undefined ? "on-failure" : `on-failure:${maxAttempts}`;
}

function isPlain({ condition, delayMs, windowMs, maxAttempts }: Restart): boolean {
  if (delayMs !== 0 || windowMs !== 0) return false;
  return condition === "on-failure" || maxAttempts === undefined;
}

function renderRestart(restart: Restart): Keys {
  if (isPlain(restart)) return {};
  return omitEmpty({
    condition: restart.condition,
    delay: omitDefault(restart.delayMs, 0, durationLiteral),
    max_attempts: restart.maxAttempts,
    window: omitDefault(restart.windowMs, 0, durationLiteral),
  });
}

function renderAmounts({ cpuMillis, memoryBytes }: ResourceAmounts): Keys {
  return omitEmpty({
    cpus: cpuMillis === undefined ? undefined : String(cpuMillis / 1_000),
    memory: memoryBytes === undefined ? undefined : bytesLiteral(memoryBytes),
  });
}

function renderPort(port: PortSpec): Json {
  const { target, published, among, count, address, protocol, mode, appProtocol } = port;
  // The long form has no range of targets.
  if (count !== undefined) return formatPortSpec(port);
  // docker-compose 1.29 accepts an address or a range only in the short form.
  const fitsShort =
    mode === "ingress" && appProtocol === "auto" && (published ?? among) !== undefined;
  if (fitsShort && !port.isSticky && !port.proxyProtocol && (address ?? among) !== undefined)
    return formatPortSpec(port);
  return omitEmpty({
    target,
    published: among === undefined ? published : formatRequestedPorts(port),
    host_ip: address,
    protocol: omitDefault(protocol, "tcp"),
    mode,
    "x-app-protocol": port.isH2c ? "h2c" : omitDefault(appProtocol, "auto"),
    "x-sticky": port.isSticky,
    "x-proxy-protocol": port.proxyProtocol,
  });
}

/** Lists the exposed ports that no other key implies. */
function renderExpose({ template, ports, ingress }: ServiceSpec): readonly string[] {
  const test = template.healthCheck?.test;
  const named = new Set([
    ...[...ports, ...template.hostPorts].flatMap(({ target, count }) => (count ? [] : target)),
    ...ingress.filter(forwardsToReplicas).map(({ port }) => port),
    ...(test === undefined || test.kind === "command" ? [] : [test.port]),
  ]);
  return template.exposedPorts.filter((port) => !named.has(port)).map(String);
}

function renderHealthCheck({
  healthCheck: check,
  imageHealthTiming: imageTiming,
  isHealthCheckDisabled,
}: TaskTemplate): Keys {
  if (isHealthCheckDisabled) return { healthcheck: { disable: true } };
  if (imageTiming !== undefined) return { healthcheck: renderImageTiming(imageTiming) };
  if (check === undefined) return {};
  const { test } = check;
  const timing = {
    interval: omitDefault(check.intervalMs, 30_000, durationLiteral),
    timeout: omitDefault(check.timeoutMs, 30_000, durationLiteral),
    retries: omitDefault(check.retries, 3),
    start_period: omitDefault(check.startPeriodMs, 0, durationLiteral),
  };
  const startInterval = omitDefault(check.startIntervalMs, 5_000, durationLiteral);
  if (test.kind === "command") {
    const [program, option, line, ...more] = test.argv;
    const isShell = program === "/bin/sh" && option === "-c" && more.length === 0;
    const words = isShell && line !== undefined ? ["CMD-SHELL", line] : ["CMD", ...test.argv];
    return {
      healthcheck: omitEmpty({
        test: words,
        ...timing,
        "x-start-interval": startInterval,
        "x-keep-unhealthy": check.keepUnhealthy,
      }),
    };
  }
  const probe =
    test.kind === "http"
      ? { http: `:${test.port}${test.path}`, host: test.host }
      : { tcp: `:${test.port}` };
  const keep = { "keep-unhealthy": check.keepUnhealthy };
  return {
    "x-healthcheck": omitEmpty({ ...probe, ...timing, start_interval: startInterval, ...keep }),
  };
}

function renderImageTiming(timing: NonNullable<TaskTemplate["imageHealthTiming"]>): Keys {
  const { intervalMs, timeoutMs, startPeriodMs, retries } = timing;
  return omitEmpty({
    interval: intervalMs && durationLiteral(intervalMs),
    timeout: timeoutMs && durationLiteral(timeoutMs),
    start_period: startPeriodMs && durationLiteral(startPeriodMs),
    retries,
  });
}

function renderNodeNames({ placement }: ServiceSpec): readonly string[] {
  const any = placement.constraints.find(({ operator }) => operator === "in");
  return any?.value.split(",") ?? [];
}

/** Renders device requests and generic resources as keys of `deploy.resources.reservations`. */
function renderDeviceRequests(template: TaskTemplate): Record<string, Json> {
  return omitEmpty({
    devices: template.deviceRequests?.map(({ capabilities, driver, count, ids, options }) =>
      omitEmpty({ capabilities, driver, count, device_ids: ids, options }),
    ),
    generic_resources: template.genericResources?.map(({ kind, count }) => ({
      discrete_resource_spec: { kind, value: count },
    })),
  });
}

/** Renders the `post_start` and `pre_stop` lifecycle hooks. */
function renderHooks({ postStart, preStop }: TaskTemplate): Record<string, Json> {
  return omitEmpty({ post_start: postStart?.map(renderHook), pre_stop: preStop?.map(renderHook) });
}

function renderHook({ command, user, privileged, workingDirectory, environment }: HookSpec): Json {
  return omitEmpty({ command, user, privileged, working_dir: workingDirectory, environment });
}

/** Renders `deploy.mode` and `deploy.replicas`. */
function renderMode(mode: ServiceSpec["mode"]): Keys {
  switch (mode.kind) {
    case "replicated":
      return mode.replicas === 1 ? {} : { replicas: mode.replicas };
    case "replicated-job":
      return omitEmpty({ mode: mode.kind, replicas: omitDefault(mode.completions, 1) });
    default:
      return { mode: mode.kind };
  }
}

/** Renders `x-job`, and `x-schedule` or `triggers`. */
function renderJob({ mode, schedule, runDeadlineMs }: ServiceSpec): Keys {
  const parallelism =
    mode.kind === "replicated-job" ? omitDefault(mode.parallelism, mode.completions) : undefined;
  const deadline = runDeadlineMs && durationLiteral(runDeadlineMs);
  return omitEmpty({
    "x-job": omitEmpty({ parallelism, deadline }),
    ...(schedule && renderSchedule(schedule)),
  });
}

/** Only what `x-schedule` cannot say becomes `triggers`. */
function renderSchedule(schedule: NonNullable<ServiceSpec["schedule"]>): Keys {
  const { cron, more = [], refusesManualRun, overlap } = schedule;
  const suspend = schedule.isSuspended || undefined;
  const times = [...(cron === "" ? [] : [schedule]), ...more].map((time) =>
    omitEmpty({
      cron: time.cron,
      timezone: omitDefault(time.timezone, "UTC"),
      concurrency: time.queuesRun && "queue",
      missed_fires: time.skipsMissed && "skip",
    }),
  );
  if (times.length === 1 && !refusesManualRun && !schedule.queuesRun && !schedule.skipsMissed)
    return {
      "x-schedule": omitEmpty({ ...times[0], overlap: omitDefault(overlap, "forbid"), suspend }),
    };
  return {
    triggers: {
      manual: !refusesManualRun,
      ...omitEmpty({ schedule: times, "x-suspend": suspend }),
    },
  };
}

/** Renders a job's retries as `deploy.restart_policy`, although each creates a new task. */
function renderRetries({ mode, template }: ServiceSpec): Keys | undefined {
  if (!isJobMode(mode)) return undefined;
  const delay = omitDefault(template.restart.delayMs, 0, durationLiteral);
  if (mode.retries === 0) return omitEmpty({ condition: "none", delay });
  return omitEmpty({ delay, max_attempts: omitDefault(mode.retries, defaultRetries) });
}
