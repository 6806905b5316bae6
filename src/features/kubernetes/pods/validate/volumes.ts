// Validates volumes and their mounts.

import type { IContainer } from "kubernetes-models/v1/Container";
import type { IDownwardAPIVolumeFile } from "kubernetes-models/v1/DownwardAPIVolumeFile";
import type { IKeyToPath } from "kubernetes-models/v1/KeyToPath";
import type { IVolume } from "kubernetes-models/v1/Volume";
import type { IVolumeProjection } from "kubernetes-models/v1/VolumeProjection";
import type { Findings } from "../../findings.ts";
import {
  checkChoice,
  checkRange,
  checkRelativePath,
  checkUnique,
  itemsAt,
  requireName,
} from "./checks.ts";
import { checkDownwardApi } from "./environment.ts";

/** The verdicts refuse all other sources. */
const sources = [
  "emptyDir",
  "hostPath",
  "secret",
  "nfs",
  "persistentVolumeClaim",
  "downwardAPI",
  "configMap",
  "projected",
  "ephemeral",
] as const;
const hostPathTypes = [
  "",
  "BlockDevice",
  "CharDevice",
  "Directory",
  "DirectoryOrCreate",
  "File",
  "FileOrCreate",
  "Socket",
];
const maxMode = 0o777;

/** Returns the names of the volumes. */
export function checkVolumes(
  findings: Findings,
  path: string,
  volumes: readonly IVolume[] | undefined,
): Set<string> {
  const names = new Set<string>();
  for (const [at, volume] of itemsAt(path, volumes)) {
    requireName(findings, `${at}.name`, volume.name, "dnsLabel");
    checkUnique(findings, `${at}.name`, volume.name, names);
    if (!sources.some((source) => source in volume)) continue;
    const source = checkChoice(findings, at, volume, sources);
    checkStorage(findings, at, source);
    checkFiles(findings, at, source);
  }
  return names;
}

export function checkStorage(findings: Findings, path: string, source: Partial<IVolume>): void {
  const { emptyDir, hostPath, nfs, persistentVolumeClaim: claim, ephemeral } = source;
  if (`${emptyDir?.sizeLimit}`.startsWith("-"))
    findings.forbidden(`${path}.emptyDir.sizeLimit`, "use a size of at least 0");
  if (hostPath && !hostPath.path) findings.required(`${path}.hostPath.path`);
  if (hostPath?.path?.split("/").includes(".."))
    findings.invalid(`${path}.hostPath.path`, hostPath.path, 'use a path without ".."');
  findings.oneOf(`${path}.hostPath.type`, hostPath?.type, hostPathTypes);
  if (nfs && !nfs.server) findings.required(`${path}.nfs.server`);
  if (nfs && !nfs.path) findings.required(`${path}.nfs.path`);
  else if (nfs && !nfs.path.startsWith("/"))
    findings.invalid(`${path}.nfs.path`, nfs.path, "use an absolute path");
  if (claim && !claim.claimName) findings.required(`${path}.persistentVolumeClaim.claimName`);
  if (ephemeral && !ephemeral.volumeClaimTemplate)
    findings.required(`${path}.ephemeral.volumeClaimTemplate`);
}

function checkFiles(findings: Findings, path: string, source: Partial<IVolume>): void {
  const { secret, configMap, downwardAPI, projected } = source;
  for (const [name, files] of Object.entries({ secret, configMap, downwardAPI, projected }))
    checkRange(findings, `${path}.${name}.defaultMode`, files?.defaultMode, 0, maxMode);
  if (secret) checkKeys(findings, `${path}.secret`, secret, "secretName");
  if (configMap) checkKeys(findings, `${path}.configMap`, configMap, "name");
  checkDownwardFiles(findings, `${path}.downwardAPI`, downwardAPI?.items);
  checkProjections(findings, `${path}.projected`, projected?.sources);
}

function checkProjections(
  findings: Findings,
  path: string,
  projections?: readonly IVolumeProjection[],
): void {
  const files = new Set<string>();
  for (const [at, projection] of itemsAt(`${path}.sources`, projections)) {
    const { secret, configMap, downwardAPI, serviceAccountToken: token } = projection;
    if (Object.keys(projection).length > 1)
      findings.forbidden(at, "put each source into an item of its own");
    if (secret) checkKeys(findings, `${at}.secret`, secret, "name");
    if (configMap) checkKeys(findings, `${at}.configMap`, configMap, "name");
    checkDownwardFiles(findings, `${at}.downwardAPI`, downwardAPI?.items);
    checkRange(
      findings,
      `${at}.serviceAccountToken.expirationSeconds`,
      token?.expirationSeconds,
      600,
      2 ** 32,
    );
    if (token) checkFile(findings, path, token);
    for (const file of (secret ?? configMap ?? downwardAPI)?.items ?? []) {
      if (file.path && files.has(file.path))
        findings.invalid(path, file.path, "give each file its own path");
      files.add(file.path);
    }
  }
}

function checkKeys(
  findings: Findings,
  path: string,
  source: { items?: IKeyToPath[] },
  nameField: string,
): void {
  if (!(nameField in source)) findings.required(`${path}.${nameField}`);
  for (const [at, item] of itemsAt(`${path}.items`, source.items)) {
    if (!item.key) findings.required(`${at}.key`);
    checkFile(findings, at, item);
  }
}

function checkDownwardFiles(
  findings: Findings,
  path: string,
  files: readonly IDownwardAPIVolumeFile[] = [],
): void {
  for (const file of files) {
    checkFile(findings, path, file);
    const remedy = "set either fieldRef or resourceFieldRef in each item";
    if (file.fieldRef && file.resourceFieldRef) findings.invalid(path, file.path, remedy);
    else if (file.fieldRef || file.resourceFieldRef) checkDownwardApi(findings, path, file, "file");
    else findings.required(path, remedy);
  }
}

function checkFile(findings: Findings, path: string, file: { path?: string; mode?: number }): void {
  if (!file.path) findings.required(`${path}.path`);
  else if (file.path.startsWith(".."))
    findings.invalid(`${path}.path`, file.path, 'use a path that does not start with ".."');
  else checkRelativePath(findings, `${path}.path`, file.path);
  checkRange(findings, `${path}.mode`, file.mode, 0, maxMode);
}

export function checkMounts(
  findings: Findings,
  path: string,
  container: IContainer,
  volumes: ReadonlySet<string>,
): void {
  const targets = new Set<string>();
  for (const [at, mount] of itemsAt(path, container.volumeMounts)) {
    const { name, mountPath, subPath, subPathExpr, mountPropagation, recursiveReadOnly } = mount;
    if (!name) findings.required(`${at}.name`);
    else if (!volumes.has(name)) findings.notFound(`${at}.name`, name);
    if (!mountPath) findings.required(`${at}.mountPath`);
    else if (targets.has(mountPath))
      findings.invalid(`${at}.mountPath`, mountPath, "give each mount its own path");
    targets.add(mountPath);
    if (subPath && subPathExpr)
      findings.invalid(`${at}.subPathExpr`, subPathExpr, "subPath is set too: keep only one");
    // Kubernetes reports the following without the index of the mount.
    checkRelativePath(findings, `${path}.subPath`, subPath);
    checkRelativePath(findings, `${path}.subPathExpr`, subPathExpr);
    findings.oneOf(`${path}.mountPropagation`, mountPropagation, [
      "Bidirectional",
      "HostToContainer",
      "None",
    ]);
    if (mountPropagation === "Bidirectional" && !container.securityContext?.privileged)
      findings.forbidden(`${path}.mountPropagation`, "Bidirectional needs a privileged container");
    findings.oneOf(`${path}.recursiveReadOnly`, recursiveReadOnly, [
      "Disabled",
      "Enabled",
      "IfPossible",
    ]);
    if (!mount.readOnly && ["Enabled", "IfPossible"].includes(recursiveReadOnly ?? ""))
      findings.forbidden(`${path}.recursiveReadOnly`, "set readOnly too");
  }
}
