import { mask } from "../../../model/reasons/mask.ts";
import type {
  HookSpec,
  IngressRule,
  ServiceSpec,
  TaskTemplate,
} from "../../../model/spec/index.ts";

/** Masks the free-form fields of a service spec for viewers, who see keys but no values. */

type Texts = Readonly<Record<string, string>>;
type Container = Omit<TaskTemplate, "pod" | "startsAttached" | "networkMode">;

export function masked(texts: Texts): Record<string, string> {
  return Object.fromEntries(Object.keys(texts).map((name) => [name, mask]));
}

export function specWithoutValues(spec: ServiceSpec): ServiceSpec {
  const { extensions: _own, containerExtensions: _others, template, network, ...rest } = spec;
  const { pod } = template;
  const attachments = network?.attachments?.map((on) => ({
    ...on,
    ...(on.labels && { labels: masked(on.labels) }),
  }));
  return {
    ...rest,
    labels: masked(spec.labels),
    template: {
      ...containerWithoutValues(template),
      ...(pod && { pod: { ...pod, others: pod.others.map(containerWithoutValues) } }),
    },
    ingress: spec.ingress.map(ruleWithoutValues),
    ...(network && { network: { ...network, ...(attachments && { attachments }) } }),
  };
}

function containerWithoutValues<Some extends Container>(container: Some): Some {
  const { command, entrypoint, healthCheck, postStart, preStop, engine } = container;
  const { logging, storageOptions } = engine ?? {};
  return {
    ...container,
    environment: masked(container.environment),
    labels: masked(container.labels),
    ...(command && { command: [mask] }),
    ...(entrypoint && { entrypoint: [mask] }),
    ...(healthCheck && { healthCheck: { ...healthCheck, test: probeOf(healthCheck.test) } }),
    ...(postStart && { postStart: postStart.map(hookWithoutValues) }),
    ...(preStop && { preStop: preStop.map(hookWithoutValues) }),
    mounts: container.mounts.map(({ driver, volumeLabels, ...mount }) => ({
      ...mount,
      ...(driver && { driver: { ...driver, options: masked(driver.options) } }),
      ...(volumeLabels && { volumeLabels: masked(volumeLabels) }),
    })),
    ...(engine && {
      engine: {
        ...engine,
        ...(logging && { logging: { ...logging, options: masked(logging.options) } }),
        ...(storageOptions && { storageOptions: masked(storageOptions) }),
      },
    }),
  };
}

type Probe = NonNullable<Container["healthCheck"]>["test"];

function probeOf(test: Probe): Probe {
  if (test.kind === "command") return { ...test, argv: [mask] };
  return test.kind === "http" ? { ...test, path: test.path.replace(/\?.*/s, `?${mask}`) } : test;
}

function hookWithoutValues(hook: HookSpec): HookSpec {
  return { ...hook, command: [mask], environment: masked(hook.environment) };
}

function ruleWithoutValues(rule: IngressRule): IngressRule {
  if (rule.options === undefined) return rule;
  const { users, requestHeaders } = rule.options;
  const options = {
    ...rule.options,
    ...(users && { users: users.map(() => ({ name: mask, hash: mask })) }),
    ...(requestHeaders && {
      requestHeaders: requestHeaders.map(({ name }) => ({ name, value: mask })),
    }),
  };
  return { ...rule, options };
}
