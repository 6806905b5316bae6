import { mkdir } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { type Logger, messageOf, type NodeId } from "../../../../lib/index.ts";
import { syncDirectory } from "../../../../lib/io/atomic-file.ts";
import { containerLabels, mergeContainerLabels } from "../../container-labels.ts";
import type { ContainerRequest } from "../../container-runtime.ts";
import { RuntimeError } from "../../errors.ts";
import { namesEnvironment } from "../../name-settings.ts";
import { environmentOf, isFolder, refuseUnsupported, resolveArgv } from "./process-command.ts";
import { prepareNames } from "./process-names.ts";
import type { AssignedPorts, PortBook } from "./process-ports.ts";
import { type ProcessRecord, writeRecord } from "./process-record.ts";

/**
 * Resolves a process's ports, environment and command, and writes them as a record to its
 * directory.
 */
export async function prepareContainer(
  request: ContainerRequest,
  of: {
    readonly id: string;
    readonly folder: string;
    readonly bootId: string;
    readonly nodeId: NodeId;
    readonly clusterId: string;
    readonly ports: PortBook;
    readonly logger: Logger;
    /** The ports of the container whose network it shares. */
    readonly sharedPorts: AssignedPorts | undefined;
  },
): Promise<ProcessRecord> {
  const { template, name, taskId, labels } = request;
  refuseUnsupported(template);
  const isGuest = of.sharedPorts !== undefined;
  const assigned = of.sharedPorts ?? (await of.ports.assign(of.id, template));
  const environment = environmentOf(
    template,
    [
      ...assigned.endpoints,
      ...assigned.hostPorts.map(({ target, hostPort }) => ({ target, port: hostPort })),
    ],
    { listenAddress: of.ports.listenAddressOf(assigned), isGuest },
  );
  const { argv, imageFolder } = await resolveArgv(template, environment);
  const ownFolder = join(of.folder, "work");
  await mkdir(ownFolder, { recursive: true, mode: 0o700 });
  const names = await namesOf(request, of);
  const record: ProcessRecord = {
    version: 1,
    id: of.id,
    name,
    taskId,
    labels: {
      ...mergeContainerLabels(template.labels, labels),
      [containerLabels.nodeId]: of.nodeId,
      [containerLabels.clusterId]: of.clusterId,
    },
    bootId: of.bootId,
    argv: [...argv],
    environment: { ...environment, ...namesEnvironment(request) },
    ...(names !== undefined && { names }),
    workingDirectory: await workingDirectoryOf(request, imageFolder ?? ownFolder, ownFolder),
    ...(template.stopSignal !== undefined && { stopSignal: template.stopSignal }),
    ...(isGuest && { isGuest }),
    endpoints: isGuest ? [] : [...assigned.endpoints],
    hostPorts: isGuest ? [] : [...assigned.hostPorts],
  };
  await writeRecord(of.folder, record);
  await syncDirectory(dirname(of.folder));
  return record;
}

async function namesOf(
  { names, name }: ContainerRequest,
  { folder, logger }: { readonly folder: string; readonly logger: Logger },
): Promise<ProcessRecord["names"]> {
  try {
    return names && (await prepareNames(names, folder));
  } catch (error) {
    logger.warn(
      { container: name, reason: messageOf(error) },
      "started without service discovery, which needs root or user namespaces",
    );
    return undefined;
  }
}

async function workingDirectoryOf(
  { template, name }: ContainerRequest,
  relativeTo: string,
  otherwise: string,
): Promise<string> {
  if (template.workingDirectory === undefined) return otherwise;
  const path = resolve(relativeTo, template.workingDirectory);
  if (await isFolder(path)) return path;
  throw new RuntimeError(
    "invalid_request",
    `The working directory ${path} of the container ${name} does not exist on this node.`,
    { details: { isNodeSpecific: true } },
  );
}
