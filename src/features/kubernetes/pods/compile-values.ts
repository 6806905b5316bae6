// Compiles a pod's environment, its projected volumes and its service account.

import type { IContainer } from "kubernetes-models/v1/Container";
import type { IEnvVarSource } from "kubernetes-models/v1/EnvVarSource";
import type { IResourceFieldSelector } from "kubernetes-models/v1/ResourceFieldSelector";
import type { ISecretProjection } from "kubernetes-models/v1/SecretProjection";
import type { IVolume } from "kubernetes-models/v1/Volume";
import type { IVolumeProjection } from "kubernetes-models/v1/VolumeProjection";
import type {
  InputEntry,
  InputSource,
  ProjectionSpec,
  SetReference,
} from "../../../model/spec/pods/input-spec.ts";
import type { PodContainer, TaskTemplate } from "../../../model/spec/service-spec.ts";
import { parseQuantity } from "../quantity.ts";
import { toAbsolutePath } from "../storage/sources.ts";
import type { Part, PodContext } from "./pod-context.ts";

type File = ProjectionSpec["files"][number];
type Scope = { readonly pod: PodContext; readonly container: IContainer; readonly path: string };

export function compileAccount({ spec }: PodContext): Part<TaskTemplate> {
  const pullSecrets = spec.imagePullSecrets?.flatMap(({ name }) => name || []);
  return {
    sandbox: {
      serviceAccount: spec.serviceAccountName || "default",
      mountsToken: spec.automountServiceAccountToken,
      pullSecrets: pullSecrets?.length ? pullSecrets : undefined,
      hasServiceLinks: spec.enableServiceLinks !== false || undefined,
    },
  };
}

export function compileValues(
  container: IContainer,
  path: string,
  pod: PodContext,
): Part<PodContainer> {
  const { envFrom = [], env = [] } = container;
  const imported = envFrom.map(
    ({ prefix = "", configMapRef, secretRef }): InputEntry => ({
      name: prefix,
      source: {
        kind: "all",
        set: secretRef ? toSet("Secret", secretRef) : toSet("ConfigMap", configMapRef),
      },
    }),
  );
  const own = env.map(
    ({ name, value = "", valueFrom }, i): InputEntry => ({
      name,
      source: valueFrom
        ? compileSource(valueFrom, { pod, container, path: `${path}.env[${i}].valueFrom` })
        : { kind: "text", text: value },
    }),
  );
  const variables = [...imported, ...own];
  const projections = compileProjections(container, pod);
  return {
    ...(variables.length > 0 && { variables }),
    ...(projections.length > 0 && { projections }),
  };
}

function toSet(
  kind: SetReference["kind"],
  { name = "", optional }: ISecretProjection = {},
): SetReference {
  return { kind, name, ...(optional && { isOptional: true }) };
}

function compileSource(
  { configMapKeyRef, secretKeyRef, fieldRef, resourceFieldRef }: IEnvVarSource,
  scope: Scope,
): InputSource {
  const reference = secretKeyRef ?? configMapKeyRef;
  if (reference)
    return {
      kind: "key",
      set: toSet(secretKeyRef ? "Secret" : "ConfigMap", reference),
      key: reference.key,
    };
  return resourceFieldRef
    ? compileAmount(resourceFieldRef, scope)
    : { kind: "field", path: fieldRef?.fieldPath ?? "" };
}

/** A request defaults to its limit, and a limit to the node's capacity. */
function compileAmount(
  { containerName, resource, divisor }: IResourceFieldSelector,
  { pod, container, path }: Scope,
): InputSource {
  const { containers, initContainers = [] } = pod.spec;
  const subject = containerName
    ? [...containers, ...initContainers].find((each) => each.name === containerName)
    : container;
  if (subject === undefined)
    pod.findings.invalid(path, containerName, "set containerName to a container of this pod");
  const [bound, name = ""] = resource.split(".");
  const { limits = {}, requests = {} } = subject?.resources ?? {};
  const toUnits = (quantity?: string | number) =>
    Math.round((parseQuantity(quantity) ?? 0) * (name === "cpu" ? 1_000 : 1));
  const amount = toUnits(bound === "limits" ? limits[name] : (requests[name] ?? limits[name]));
  const unit = toUnits(divisor) || toUnits(1);
  if (amount === 0 && bound === "limits") {
    if (name !== "ephemeral-storage")
      return { kind: "capacity", of: name === "cpu" ? "cpuMillis" : "memoryBytes", divisor: unit };
    pod.findings.warn(path, `${resource} is 0 unless the container sets it`);
  }
  return { kind: "text", text: `${Math.ceil(amount / unit)}` };
}

function compileProjections(container: IContainer, pod: PodContext): ProjectionSpec[] {
  const { volumes = [] } = pod.spec;
  return (container.volumeMounts ?? []).flatMap(({ name, mountPath, subPath, subPathExpr }) => {
    const index = volumes.findIndex((each) => each.name === name);
    const files = compileVolume(volumes[index] ?? { name }, {
      pod,
      container,
      path: `${pod.path}.volumes[${index}]`,
    });
    if (files === undefined) return [];
    const subpath = subPath || subPathExpr;
    return {
      target: toAbsolutePath(mountPath),
      files,
      ...(subpath && { subpath }),
      ...(subPathExpr && { expandsSubpath: true }),
    };
  });
}

/** Returns undefined for the other types of volume. */
function compileVolume(
  { configMap, secret, downwardAPI, projected }: IVolume,
  scope: Scope,
): File[] | undefined {
  const { defaultMode = 0o644 } = configMap ?? secret ?? downwardAPI ?? projected ?? {};
  const compile = (source: IVolumeProjection) => compileFiles(source, defaultMode, scope);
  if (configMap) return compile({ configMap });
  if (secret) return compile({ secret: { ...secret, name: secret.secretName ?? "" } });
  if (downwardAPI) return compile({ downwardAPI });
  return projected && (projected.sources ?? []).flatMap(compile);
}

function compileFiles(
  { configMap, secret, downwardAPI, serviceAccountToken }: IVolumeProjection,
  mode: number,
  scope: Scope,
): File[] {
  if (serviceAccountToken) {
    const { path, audience } = serviceAccountToken;
    return [{ name: path, mode, source: { kind: "token", ...(audience && { audience }) } }];
  }
  const reference = secret ?? configMap;
  if (reference === undefined)
    return (downwardAPI?.items ?? []).map((item) => ({
      name: item.path,
      mode: item.mode ?? mode,
      source: compileSource(item, scope),
    }));
  const set = toSet(secret ? "Secret" : "ConfigMap", reference);
  if (!reference.items?.length) return [{ name: "", mode, source: { kind: "all", set } }];
  return reference.items.map((item) => ({
    name: item.path,
    mode: item.mode ?? mode,
    source: { kind: "key", set, key: item.key },
  }));
}
