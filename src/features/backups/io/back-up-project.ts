// Backs up the chosen batches of a project, on whichever nodes they are.

import { randomBytes } from "node:crypto";
import type { BackupStep } from "../../../api/contract/storage/volume-backups.ts";
import { type Abortable, messageOf, type NodeId } from "../../../lib/index.ts";
import { clusterVersionOf, nodeName } from "../../../model/state/index.ts";
import { describeRpcFailure, NetworkError } from "../../../transport/index.ts";
import { isNodeDown } from "../../volumes/io/volume-rpc.ts";
import type { Batch } from "../batches.ts";
import { coordinateBackup } from "../coordinate.ts";
import { readMoment } from "../order.ts";
import { BackupPart, type NodeMemory } from "./back-up-part.ts";
import type { BackupDeps, Reporting } from "./backup-deps.ts";
import { connectBackupPart } from "./backup-sessions.ts";

/** Asks a node for the backup of a volume, in the way that 0.6 understands. */
export type RequestBackup = (
  node: NodeId,
  request: { readonly volume: string; readonly init: boolean; readonly node: NodeId },
  options: Abortable,
) => AsyncIterable<BackupStep>;

export type Coordinator = {
  readonly deps: BackupDeps;
  readonly memory: NodeMemory;
  readonly requestBackup?: RequestBackup | undefined;
};

type Request = {
  readonly project: string;
  readonly batches: readonly Batch[];
  /** The volumes that accept a new repository in place of one that is gone. */
  readonly init?: readonly string[];
};

/** The cluster version from which a node takes part in the backups of projects. */
const projectBackupMinVersion = 11;

export function takesPart({ state, observations, self }: BackupDeps, node: NodeId): boolean {
  if (node === self || clusterVersionOf(state.get()) >= projectBackupMinVersion) return true;
  return clusterVersionOf(observations.get().reports.get(node) ?? {}) >= projectBackupMinVersion;
}

/** Each volume gets the step `stored` or `failed`. Returns the latter. */
export async function backUpProject(
  { deps, memory, requestBackup }: Coordinator,
  { project, batches, init = [] }: Request,
  options: Reporting,
): Promise<readonly BackupStep[]> {
  const { signal } = options;
  const results: BackupStep[] = [];
  const report: Reporting["report"] = (partial) => {
    const step = { node: deps.local.node, ...partial };
    if (step.step === "stored" || step.step === "failed") results.push(step);
    options.report(partial);
  };
  const fail = (id: NodeId, volumes: readonly string[], error: unknown) => {
    const node = nodeName(deps.state.get(), id);
    const cause =
      error instanceof NetworkError ? describeRpcFailure(error, node) : messageOf(error);
    for (const volume of volumes) {
      if (results.some((step) => step.volume === volume && step.node === node)) continue;
      const warning = `Cannot back up ${volume} on ${node}. ${cause}`;
      deps.recordEvent("VolumeBackupFailed", volume, warning);
      report({ step: "failed", volume, node, warning });
    }
  };
  const set = randomBytes(8).toString("hex");
  const nodes = new Map(
    Map.groupBy(batches, ({ node }) => node)
      .entries()
      .filter(([node]) => takesPart(deps, node) || isNodeDown(deps, node))
      .map(([node, own]) => {
        const join = { step: "join", set, project, volumes: listVolumes(own), init } as const;
        return [node, join];
      }),
  );
  const outside = batches.filter(({ node }) => !nodes.has(node));
  const backUpOutsiders = async () => {
    for (const batch of outside) {
      const volumes = listVolumes([batch]);
      const [volume = ""] = volumes;
      try {
        // A node that has just been upgraded must not ask the others, whose turns this backup has.
        const request = {
          volume,
          init: volumes.some((each) => init.includes(each)),
          node: batch.node,
        };
        for await (const step of requestBackup?.(batch.node, request, { signal }) ?? [])
          if (step.step !== "working") report(step);
      } catch (error) {
        signal.throwIfAborted();
        fail(batch.node, volumes, error);
      }
    }
  };
  await coordinateBackup(
    {
      clock: deps.clock,
      logger: deps.logger,
      readMoment: () => readMoment(deps),
      nodes,
      connect: async (node) =>
        node === deps.self
          ? new BackupPart(deps, memory, { signal, report })
          : await connectBackupPart(deps, node, { signal, report }),
      onFailure: (node, error) => fail(node, nodes.get(node)?.volumes ?? [], error),
      backUpOutsiders: outside.length > 0 ? backUpOutsiders : undefined,
    },
    { signal },
  );
  return results.filter(({ step }) => step === "failed");
}

export function listVolumes(batches: readonly Batch[]): string[] {
  return batches.flatMap(({ members }) => members.map(({ volume }) => volume));
}
