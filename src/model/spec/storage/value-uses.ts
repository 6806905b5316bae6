import type { IngressRule, ServiceSpec, TaskTemplate } from "../service-spec.ts";
import { joinPath } from "./posix-paths.ts";
import type { ValueName, ValueUse } from "./value-spec.ts";

/** The configs and secrets that the containers of a task mount. */
export function valueUsesOf({ values = [], pod }: TaskTemplate): readonly ValueUse[] {
  return [...values, ...(pod?.others.flatMap((each) => each.values ?? []) ?? [])];
}

/** Returns the spec with `change` applied to each config and secret mount. */
export function mapValueUses(spec: ServiceSpec, change: (use: ValueUse) => ValueUse): ServiceSpec {
  if (valueUsesOf(spec.template).length === 0) return spec;
  const changed = <Container extends Pick<TaskTemplate, "values">>(container: Container) => ({
    ...container,
    ...(container.values && { values: container.values.map(change) }),
  });
  const { pod } = spec.template;
  const others = pod && { pod: { ...pod, others: pod.others.map(changed) } };
  return { ...spec, template: { ...changed(spec.template), ...others } };
}

/** Resolves the target of a config or secret to an absolute container path. */
export function valuePath(kind: ValueUse["kind"], target: string): string {
  const isBeside = kind === "secret" && !target.startsWith("/");
  return joinPath(isBeside ? "/run/secrets" : "/", `./${target}`);
}

/** The names of the secrets that hold an ingress rule's custom certificate and key. */
export function certificateSecretsOf({ https }: IngressRule): readonly string[] {
  return [...new Set([https?.certificate, https?.key])].filter((name) => name !== undefined);
}

/**
 * The certificate secrets of all ingress rules of a service. No container gets them, and the
 * current version always applies.
 */
export function ingressValuesOf({ ingress }: ServiceSpec): readonly ValueName[] {
  return ingress.flatMap(certificateSecretsOf).map((name) => ({ kind: "secret", name }));
}
