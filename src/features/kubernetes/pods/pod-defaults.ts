// The defaults of a pod spec, in a template or in a Pod.

import type { IContainer } from "kubernetes-models/v1/Container";
import type { IPodSpec } from "kubernetes-models/v1/PodSpec";
import type { IVolume } from "kubernetes-models/v1/Volume";
import { defaultTerminationLogPath } from "../../../model/state/termination-messages.ts";

export function setPodDefaults(spec: IPodSpec): void {
  spec.dnsPolicy ??= "ClusterFirst";
  spec.restartPolicy ??= "Always";
  spec.schedulerName ??= "default-scheduler";
  spec.securityContext ??= {};
  for (const sysctl of spec.securityContext.sysctls ?? []) sysctl.value ??= "";
  spec.terminationGracePeriodSeconds ??= 30;
  if (spec.terminationGracePeriodSeconds < 0) spec.terminationGracePeriodSeconds = 1;
  const account = spec.serviceAccountName ?? spec.serviceAccount;
  if (account) Object.assign(spec, { serviceAccountName: account, serviceAccount: account });
  for (const container of [...(spec.initContainers ?? []), ...(spec.containers ?? [])])
    setContainerDefaults(container);
  for (const volume of spec.volumes ?? []) setVolumeDefaults(volume);
}

function setContainerDefaults(container: IContainer): void {
  container.imagePullPolicy ??= isLatest(container.image) ? "Always" : "IfNotPresent";
  container.terminationMessagePath ??= defaultTerminationLogPath;
  container.terminationMessagePolicy ??= "File";
  for (const port of container.ports ?? []) port.protocol ??= "TCP";
  for (const { valueFrom } of container.env ?? [])
    if (valueFrom?.fieldRef) valueFrom.fieldRef.apiVersion ??= "v1";
  const { startupProbe, readinessProbe, livenessProbe, lifecycle } = container;
  const probes = [startupProbe, readinessProbe, livenessProbe].filter(
    (probe) => probe !== undefined,
  );
  for (const probe of probes) {
    probe.timeoutSeconds ??= 1;
    probe.periodSeconds ??= 10;
    probe.successThreshold ??= 1;
    probe.failureThreshold ??= 3;
    if (probe.grpc) probe.grpc.service ??= "";
  }
  for (const hook of [lifecycle?.postStart, lifecycle?.preStop])
    if (hook?.sleep) hook.sleep.seconds ??= 0;
  for (const handler of [...probes, lifecycle?.postStart, lifecycle?.preStop]) {
    if (!handler?.httpGet) continue;
    handler.httpGet.path ??= "/";
    handler.httpGet.scheme ??= "HTTP";
    for (const header of handler.httpGet.httpHeaders ?? []) header.value ??= "";
  }
}

/** An image with neither tag nor digest means `latest`. */
function isLatest(image = ""): boolean {
  return /^[a-z0-9][-a-z0-9_.]*(:latest(@.*)?)?$/.test(image.slice(image.lastIndexOf("/") + 1));
}

function setVolumeDefaults(volume: IVolume): void {
  if (Object.keys(volume).every((key) => key === "name")) volume.emptyDir = {};
  const { configMap, secret, downwardAPI, projected, hostPath, ephemeral } = volume;
  for (const source of [configMap, secret, downwardAPI, projected])
    if (source) source.defaultMode ??= 0o644;
  if (hostPath) hostPath.type ??= "";
  if (ephemeral?.volumeClaimTemplate)
    ephemeral.volumeClaimTemplate.spec.volumeMode ??= "Filesystem";
  const sources = projected?.sources ?? [];
  for (const { serviceAccountToken } of sources)
    if (serviceAccountToken) serviceAccountToken.expirationSeconds ??= 3_600;
  for (const source of [volume, ...sources])
    for (const { fieldRef } of source.downwardAPI?.items ?? [])
      if (fieldRef) fieldRef.apiVersion ??= "v1";
}
