// Finds and stops processes orphaned by an earlier identity of this host.

import { readdir, readFile, readlink } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import type { Abortable, Clock, Logger } from "../../../../lib/index.ts";
import { containerLabels } from "../../container-labels.ts";
import type { ContainerRequest } from "../../container-runtime.ts";
import { isNodeRunningLocally } from "../data-location.ts";
import { containerIdPattern, readProcessRecord } from "./process-record.ts";
import {
  isAlive,
  type ProcessIdentity,
  parseStat,
  parseSupervisorArgv,
  readIfPresent,
  signalGroup,
} from "./process-supervisor.ts";

/** How long a search that found no orphans stays valid. */
const emptyResultTtlMs = 10_000;
const graceMs = 10_000;
const pollMs = 100;

type Orphan = {
  readonly program: ProcessIdentity;
  readonly service: string;
  readonly ports: readonly number[];
};

/**
 * A program is orphaned when its container directory is gone, so that no daemon can adopt it. If
 * the directory was only moved and its daemon is running, the program is left alone.
 */
export class ProcessOrphans {
  readonly #clock: Clock;
  readonly #logger: Logger;
  #emptyAtMs: number | undefined;

  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Stops the orphans that hold a requested port or belong to the same service. */
  async stopConflicting(
    { template, labels, name }: ContainerRequest,
    { signal }: Abortable,
  ): Promise<void> {
    const { monotonic } = this.#clock;
    if (this.#emptyAtMs !== undefined && monotonic() - this.#emptyAtMs < emptyResultTtlMs) return;
    const found = await this.find();
    const service = labels[containerLabels.service];
    const requestedPorts = new Set(template.hostPorts.map(({ published }) => published));
    const conflicting = found.filter(
      (each) => each.service === service || each.ports.some((port) => requestedPorts.has(port)),
    );
    await Promise.all(conflicting.map((each) => this.#stop(each, name, { signal })));
  }

  async find(): Promise<readonly Orphan[]> {
    const processes = (await readdir("/proc")).filter((entry) => /^\d+$/.test(entry));
    const supervisors = await Promise.all(processes.map(readOrphanedSupervisor));
    const orphaned = new Map(supervisors.flatMap((each) => (each === undefined ? [] : [each])));
    if (orphaned.size === 0) {
      this.#emptyAtMs = this.#clock.monotonic();
      return [];
    }
    const programs = await Promise.all(processes.map((id) => readOrphan(id, orphaned)));
    return programs.flatMap((each) => each ?? []);
  }

  async #stop({ program, service }: Orphan, name: string, { signal }: Abortable): Promise<void> {
    const { processId } = program;
    this.#logger.warn(
      { processId, service, for: name },
      "stopping a program of a former identity of this node; no action is needed",
    );
    await signalGroup(program, "SIGTERM");
    const deadlineMs = this.#clock.monotonic() + graceMs;
    while (await isAlive(program)) {
      if (this.#clock.monotonic() >= deadlineMs) await signalGroup(program, "SIGKILL");
      await this.#clock.sleep(pollMs, { signal });
    }
  }
}

/** Returns the pid and service if the process is a supervisor whose container directory is gone. */
async function readOrphanedSupervisor(id: string): Promise<readonly [number, string] | undefined> {
  const line = await readIfPresent(`/proc/${id}/cmdline`).catch(() => undefined);
  const supervised = parseSupervisorArgv(line?.split("\0") ?? []);
  if (supervised === undefined || !containerIdPattern.test(basename(supervised.folder))) return;
  // Use the process's own root, since it may be in a container.
  const record = await readProcessRecord(`/proc/${id}/root${supervised.folder}`).catch(
    () => "unknown",
  );
  return record === undefined ? [Number(id), supervised.service] : undefined;
}

async function readOrphan(
  id: string,
  supervisors: ReadonlyMap<number, string>,
): Promise<Orphan | undefined> {
  const stat = parseStat(await readIfPresent(`/proc/${id}/stat`).catch(() => undefined));
  const service = stat === undefined ? undefined : supervisors.get(stat.parentId);
  if (stat === undefined || service === undefined) return;
  const record = await findMovedRecord(id);
  const owner = record?.labels[containerLabels.nodeId];
  if (owner !== undefined && (await isNodeRunningLocally(owner))) return;
  const environment = await readFile(`/proc/${id}/environ`, "utf8").catch(() => "");
  const ports = [...environment.matchAll(/(?:^|\0)SKEIN_PORT_\d+=(\d+)/g)].map(([, port]) =>
    Number(port),
  );
  return {
    program: stat.identity,
    service: record?.labels[containerLabels.service] ?? service,
    ports,
  };
}

/**
 * Finds the record of a moved container through its program's output files or working directory.
 */
async function findMovedRecord(id: string) {
  for (const link of ["fd/1", "fd/2", "cwd"]) {
    const path = await readlink(`/proc/${id}/${link}`).catch(() => "");
    const folder = dirname(path);
    if (!containerIdPattern.test(basename(folder))) continue;
    const record = await readProcessRecord(join(`/proc/${id}/root`, folder)).catch(() => undefined);
    if (record !== undefined) return record;
  }
  return undefined;
}
