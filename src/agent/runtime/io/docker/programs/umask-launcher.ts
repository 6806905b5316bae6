// Gives a container its umask through the launcher. Docker has such an option only since 29.8.

import { hash } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Abortable } from "../../../../../lib/index.ts";
import { createDirectorySync, writeFileAtomicSync } from "../../../../../lib/io/atomic-file.ts";
import { labelForContainers } from "../../../../../lib/io/selinux.ts";
import { containerLabels } from "../../../container-labels.ts";
import type { ContainerRequest } from "../../../container-runtime.ts";
import { RuntimeError } from "../../../errors.ts";
import { mountLauncher } from "../../../launcher.ts";
import { buildLauncher, hostArchitecture } from "./executables.ts";
import { mayLoseCapabilities } from "./file-capabilities.ts";

/**
 * The file stays in the data directory, and is named by its content, so that a container restarts
 * with the program that it was created with.
 */
export async function withUmaskLauncher(
  request: ContainerRequest,
  dataDirectory: string | undefined,
  options: Abortable,
): Promise<ContainerRequest> {
  const umask = request.template.engine?.umask;
  // The launcher of a pod's secrets sets the umask too.
  if (umask === undefined || request.labels[containerLabels.launcher] !== undefined) return request;
  const executable = buildLauncher(hostArchitecture, new Map(), umask);
  if (executable === undefined || dataDirectory === undefined) {
    throw new RuntimeError(
      "invalid_request",
      `This node cannot set the \`umask\` of ${request.name}. Place the service on an amd64 or arm64 node, or run \`umask\` in its command.`,
    );
  }
  // `prepareLauncher` gives this variant file capabilities, which no other container may get.
  const variant = mayLoseCapabilities(request.template) ? "capable" : "plain";
  const digest = hash("sha256", executable).slice(0, 8);
  const path = join(dataDirectory, `skein-launcher-${variant}-${digest}`);
  // A new file would lack the capabilities that a concurrent start has just given to the old one.
  if (!existsSync(path)) {
    createDirectorySync(dataDirectory);
    writeFileAtomicSync(path, executable, { mode: 0o555 });
  }
  await labelForContainers([path], options);
  return mountLauncher(request, path);
}
