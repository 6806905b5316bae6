import type { IngressRule, ServiceSpec, TaskTemplate } from "../service-spec.ts";
import { joinPosixPath } from "./posix-paths.ts";
import type { StoredValueName, ValueMount } from "./stored-value-spec.ts";

/** The configs and secrets that the containers of a task mount. */
export function valueMountsOf({ values = [], pod }: TaskTemplate): readonly ValueMount[] {
  return [...values, ...(pod?.others.flatMap((each) => each.values ?? []) ?? [])];
}

/** Returns the spec with `change` applied to each config and secret mount. */
export function mapValueMounts(
  spec: ServiceSpec,
  change: (use: ValueMount) => ValueMount,
): ServiceSpec {
  if (valueMountsOf(spec.template).length === 0) return spec;
  const mapContainer = <Container extends Pick<TaskTemplate, "values">>(container: Container) => ({
    ...container,
    ...(container.values && { values: container.values.map(change) }),
  });
  const { pod } = spec.template;
  const others = pod && { pod: { ...pod, others: pod.others.map(mapContainer) } };
  return { ...spec, template: { ...mapContainer(spec.template), ...others } };
}

/** Resolves the target of a config or secret to an absolute container path. */
export function resolveValueTarget(kind: ValueMount["kind"], target: string): string {
  const isRelativeSecret = kind === "secret" && !target.startsWith("/");
  return joinPosixPath(isRelativeSecret ? "/run/secrets" : "/", `./${target}`);
}

/** The names of the secrets that hold an ingress rule's custom certificate and key. */
export function certificateSecretsOf({ https }: Pick<IngressRule, "https">): readonly string[] {
  return [...new Set([https?.certificate, https?.key])].filter((name) => name !== undefined);
}

/**
 * The secrets of a service's certificates and backups. No container gets them, and the current
 * version always applies.
 */
export function unmountedSecretsOf(
  spec: Pick<ServiceSpec, "ingress" | "volumes">,
): readonly StoredValueName[] {
  const names = [...spec.ingress.flatMap(certificateSecretsOf), ...backupSecretsOf(spec)];
  return names.map((name) => ({ kind: "secret", name }));
}

export function backupSecretsOf({ volumes = {} }: Pick<ServiceSpec, "volumes">): readonly string[] {
  return Object.values(volumes).flatMap(({ backup }) => backup?.secret ?? []);
}
