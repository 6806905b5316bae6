import { mkdir } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { type Logger, messageOf, type NodeId } from "../../../../lib/index.ts";
import { syncDirectory } from "../../../../lib/io/atomic-file.ts";
import { timeoutSignal } from "../../../../lib/io/system.ts";
import { containerLabels, mergeContainerLabels } from "../../container-labels.ts";
import type { ContainerRequest } from "../../container-runtime.ts";
import { discoveryEnvironment } from "../../discovery-settings.ts";
import { RuntimeError } from "../../errors.ts";
import {
  assertSupportedByProcess,
  buildProcessEnvironment,
  isFolder,
  resolveArgv,
} from "./process-command.ts";
import { prepareResolverNamespace } from "./process-dns.ts";
import type { AssignedPorts, ProcessPortAllocator } from "./process-ports.ts";
import { type ProcessRecord, writeProcessRecord } from "./process-record.ts";

const verifyResolverMs = 5_000;

/**
 * Resolves a process's ports, environment and command, and writes them as a record to its
 * directory.
 */
export async function prepareContainer(
  request: ContainerRequest,
  options: {
    readonly id: string;
    readonly folder: string;
    readonly bootId: string;
    readonly nodeId: NodeId;
    readonly clusterId: string;
    readonly ports: ProcessPortAllocator;
    readonly logger: Logger;
    readonly verifiedMounts: Set<string>;
    /** The ports of the container whose network it shares. */
    readonly sharedPorts: AssignedPorts | undefined;
  },
): Promise<ProcessRecord> {
  const { template, name, taskId, labels } = request;
  assertSupportedByProcess(template);
  const sharesNetwork = options.sharedPorts !== undefined;
  const assigned = options.sharedPorts ?? (await options.ports.assign(options.id, template));
  const environment = buildProcessEnvironment(
    template,
    [
      ...assigned.endpoints,
      ...assigned.hostPorts.map(({ target, hostPort }) => ({ target, port: hostPort })),
    ],
    { listenAddress: options.ports.listenAddressOf(assigned), sharesNetwork },
  );
  const { argv, imageFolder } = await resolveArgv(template, environment);
  const workFolder = join(options.folder, "work");
  await mkdir(workFolder, { recursive: true, mode: 0o700 });
  const names = await tryPrepareResolver(request, options);
  const record: ProcessRecord = {
    version: 1,
    id: options.id,
    name,
    taskId,
    labels: {
      ...mergeContainerLabels(template.labels, labels),
      [containerLabels.nodeId]: options.nodeId,
      [containerLabels.clusterId]: options.clusterId,
    },
    bootId: options.bootId,
    argv: [...argv],
    environment: { ...environment, ...discoveryEnvironment(request) },
    ...(names !== undefined && { names }),
    workingDirectory: await resolveWorkingDirectory(request, imageFolder ?? workFolder, workFolder),
    ...(template.stopSignal !== undefined && { stopSignal: template.stopSignal }),
    ...(sharesNetwork && { isGuest: sharesNetwork }),
    endpoints: sharesNetwork ? [] : [...assigned.endpoints],
    hostPorts: sharesNetwork ? [] : [...assigned.hostPorts],
  };
  await writeProcessRecord(options.folder, record);
  await syncDirectory(dirname(options.folder));
  return record;
}

async function tryPrepareResolver(
  { discovery, name }: ContainerRequest,
  { folder, logger, verifiedMounts }: Parameters<typeof prepareContainer>[1],
): Promise<ProcessRecord["names"]> {
  if (discovery === undefined) return undefined;
  const signal = timeoutSignal(verifyResolverMs);
  try {
    return await prepareResolverNamespace(discovery, folder, verifiedMounts, { signal });
  } catch (error) {
    logger.warn(
      { container: name, reason: messageOf(error) },
      "started without service discovery, which needs root or user namespaces; enable those, or run the daemon as root",
    );
    return undefined;
  }
}

async function resolveWorkingDirectory(
  { template, name }: ContainerRequest,
  relativeTo: string,
  fallback: string,
): Promise<string> {
  if (template.workingDirectory === undefined) return fallback;
  const path = resolve(relativeTo, template.workingDirectory);
  if (await isFolder(path)) return path;
  throw new RuntimeError(
    "invalid_request",
    `The working directory ${path} of the container ${name} does not exist on this node. Create it, or change working_dir.`,
    { details: { isNodeSpecific: true } },
  );
}
