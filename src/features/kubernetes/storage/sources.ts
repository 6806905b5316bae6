// Compiles the volume sources that pods, persistent volumes and classes have in common.

import type { IHostPathVolumeSource } from "kubernetes-models/v1/HostPathVolumeSource";
import { hashText } from "../../../lib/text-hash.ts";
import { joinPosixPath } from "../../../model/spec/storage/posix-paths.ts";
import type { Findings } from "../findings.ts";

const pathTypes = {
  "": {},
  BlockDevice: { pathType: "block device" },
  CharDevice: { pathType: "character device" },
  Directory: { pathType: "directory" },
  DirectoryOrCreate: { pathType: "directory", createsSource: true },
  File: { pathType: "file" },
  FileOrCreate: { pathType: "file", createsSource: true },
  Socket: { pathType: "socket" },
} as const;

export function toAbsolutePath(path: string): string {
  return joinPosixPath("/", `./${path}`);
}

export function compileHostPath(
  findings: Findings,
  at: string,
  { path, type = "" }: IHostPathVolumeSource,
) {
  if (path.includes("{{")) findings.invalid(`${at}.path`, path, 'use a path without "{{"');
  return {
    kind: "bind",
    source: toAbsolutePath(path),
    readOnly: false,
    ...pathTypes[type],
  } as const;
}

type Share = {
  readonly server: string;
  readonly path: string;
  readonly readOnly?: boolean;
  readonly options?: readonly string[] | undefined;
};

/**
 * The engine calls the kernel without `mount.nfs`, so no version is negotiated. The kernel's default
 * is 3, which needs rpcbind and statd on each node.
 */
const defaultNfsVersion = "vers=4.1";
const nfsVersionOption = /(?:^|,)(?:(?:nfs)?vers=|v\d)/;

/** The engine's own NFS client. */
export function compileNfsDriver(
  findings: Findings,
  at: string,
  { server, path, options = [] }: Share,
) {
  const address = server.replace(/^\[(.*)\]$/, "$1");
  if (!/^[\w.:-]+$/.test(address))
    findings.invalid(`${at}.server`, server, "use a host name or IP address");
  const version = options.some((each) => nfsVersionOption.test(each)) ? [] : [defaultNfsVersion];
  const o = [`addr=${address}`, ...version, ...options].join(",");
  return { name: "local", options: { type: "nfs", o, device: `:${toAbsolutePath(path)}` } };
}

/** An engine volume's options cannot change, so its name depends on them. */
export function compileNfs(findings: Findings, at: string, share: Share, prefix: string) {
  const driver = compileNfsDriver(findings, at, share);
  const source = `${prefix}-${hashText(JSON.stringify(driver), 12)}`;
  return { kind: "volume", source, readOnly: share.readOnly === true, driver } as const;
}

/** `driver` names a Docker volume plugin, which gets all parameters but that and `shared`. */
export function compilePlugin(
  findings: Findings,
  at: string,
  parameters: Readonly<Record<string, string>> = {},
) {
  const { driver: name = "", shared, ...options } = parameters;
  if (name === "") findings.required(`${at}.driver`, "name a Docker volume plugin");
  // With its options, all claims would get the same directory or device.
  if (name === "local") findings.invalid(`${at}.driver`, name, "name a Docker volume plugin");
  findings.oneOf(`${at}.shared`, shared, ["false", "true"]);
  return { driver: { name, options }, ...(shared === "true" && { isShared: true as const }) };
}
