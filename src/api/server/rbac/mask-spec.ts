import { mask } from "../../../model/reasons/mask.ts";
import type {
  HookSpec,
  IngressRule,
  ServiceSpec,
  TaskTemplate,
} from "../../../model/spec/index.ts";
import type { InputEntry } from "../../../model/spec/pods/input-spec.ts";
import type { ActionSpec, LifecycleSpec } from "../../../model/spec/pods/lifecycle-spec.ts";

/** Masks the free-form fields of a service spec for viewers, who see keys but no values. */

type Texts = Readonly<Record<string, string>>;
type Container = Omit<TaskTemplate, "pod" | "startsAttached" | "networkMode">;

export function maskValues(texts: Texts): Record<string, string> {
  return Object.fromEntries(Object.keys(texts).map((name) => [name, mask]));
}

export function maskSpecValues(spec: ServiceSpec): ServiceSpec {
  const { extensions: _own, containerExtensions: _others, template, network, ...rest } = spec;
  const { pod, sandbox } = template;
  const attachments = network?.attachments?.map((attachment) => ({
    ...attachment,
    ...(attachment.labels && { labels: maskValues(attachment.labels) }),
  }));
  return {
    ...rest,
    labels: maskValues(spec.labels),
    template: {
      ...maskContainer(template),
      ...(sandbox && {
        sandbox: { ...sandbox, source: mask, annotations: maskValues(sandbox.annotations) },
      }),
      ...(pod && { pod: { ...pod, others: pod.others.map(maskContainer) } }),
    },
    ingress: spec.ingress.map(maskIngressRule),
    ...(spec.volumes && { volumes: maskBackupCommands(spec.volumes) }),
    ...(network && { network: { ...network, ...(attachments && { attachments }) } }),
  };
}

function maskBackupCommands(volumes: NonNullable<ServiceSpec["volumes"]>) {
  const masked = structuredClone(volumes);
  for (const { backup, coverage } of Object.values(masked)) {
    if (backup?.before) backup.before.command = mask;
    if (coverage?.before) coverage.before.command = mask;
  }
  return masked;
}

function maskContainer<Some extends Container>(container: Some): Some {
  const { command, entrypoint, healthCheck, postStart, preStop, engine } = container;
  const { logging, storageOptions } = engine ?? {};
  return {
    ...container,
    environment: maskValues(container.environment),
    ...(container.variables && { variables: container.variables.map(maskVariable) }),
    labels: maskValues(container.labels),
    ...(command && { command: [mask] }),
    ...(entrypoint && { entrypoint: [mask] }),
    ...(healthCheck && { healthCheck: { ...healthCheck, test: maskProbe(healthCheck.test) } }),
    ...(postStart && { postStart: postStart.map(maskHook) }),
    ...(container.lifecycle && { lifecycle: maskLifecycle(container.lifecycle) }),
    ...(preStop && { preStop: preStop.map(maskHook) }),
    mounts: container.mounts.map(({ driver, volumeLabels, ...mount }) => ({
      ...mount,
      ...(driver && { driver: { ...driver, options: maskValues(driver.options) } }),
      ...(volumeLabels && { volumeLabels: maskValues(volumeLabels) }),
    })),
    ...(engine && {
      engine: {
        ...engine,
        ...(logging && { logging: { ...logging, options: maskValues(logging.options) } }),
        ...(storageOptions && { storageOptions: maskValues(storageOptions) }),
      },
    }),
  };
}

function maskVariable({ name, source }: InputEntry): InputEntry {
  return { name, source: source.kind === "text" ? { ...source, text: mask } : source };
}

type Probe = NonNullable<Container["healthCheck"]>["test"];

function maskProbe(test: Probe): Probe {
  if (test.kind === "command") return { ...test, argv: [mask] };
  return test.kind === "http" ? { ...test, path: maskQuery(test.path) } : test;
}

function maskQuery(path: string): string {
  return path.replace(/\?.*/s, `?${mask}`);
}

function maskLifecycle(lifecycle: LifecycleSpec): LifecycleSpec {
  const masked = { ...lifecycle };
  for (const kind of ["startup", "readiness", "liveness"] as const) {
    const probe = lifecycle[kind];
    if (probe) masked[kind] = { ...probe, action: maskAction(probe.action) };
  }
  masked.postStart &&= maskAction(masked.postStart);
  masked.preStop &&= maskAction(masked.preStop);
  return masked;
}

function maskAction(action: ActionSpec): ActionSpec {
  if (action.kind === "command") return { ...action, argv: [mask] };
  if (action.kind !== "http") return action;
  const headers = action.headers.map(({ name }) => ({ name, value: mask }));
  return { ...action, path: maskQuery(action.path), headers };
}

function maskHook(hook: HookSpec): HookSpec {
  return { ...hook, command: [mask], environment: maskValues(hook.environment) };
}

function maskIngressRule(rule: IngressRule): IngressRule {
  if (rule.options === undefined) return rule;
  const { users, requestHeaders, forwardAuth } = rule.options;
  const options = {
    ...rule.options,
    // A mask in place of the query would make the URL invalid.
    ...(forwardAuth && {
      forwardAuth: { ...forwardAuth, url: forwardAuth.url.replace(/\?.*/, "") },
    }),
    ...(users && { users: users.map(() => ({ name: mask, hash: mask })) }),
    ...(requestHeaders && {
      requestHeaders: requestHeaders.map(({ name }) => ({ name, value: mask })),
    }),
  };
  return { ...rule, options };
}
