// Asks the nodes whether they can provide the protection that a change adds.

import { ApiError } from "../../../api/contract/problem.ts";
import { type Abortable, type Clock, type NodeId, pluralize } from "../../../lib/index.ts";
import { formatBytes } from "../../../lib/units.ts";
import { memberStatus, nodeName } from "../../../model/state/index.ts";
import { desiredGroupOf } from "../../../model/state/replication/desired-groups.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import { initialPoolBytes } from "../../../model/state/replication/replication-report.ts";
import { poolStatusOf } from "../../../model/state/replication/standby-rules.ts";
import { fanOut } from "../../../transport/rpc.ts";
import type { CheckStorageSupport, StorageSupport } from "../../backups/storage-support.ts";
import {
  eligibleNodes,
  findDataNode,
  involvedGroups,
  mountsWithBackup,
  type ProposedChange,
} from "./change.ts";

const maxNamedNodes = 5;

type Answers = ReadonlyMap<NodeId, StorageSupport>;
type Problems = ReadonlyMap<NodeId, string>;
type PoolNeed = ReturnType<typeof findPoolNeeds>[number];
type BackupNeed = ReturnType<typeof findBackupNeeds>[number];

/**
 * Returns warnings. No node is asked about what is already deployed, and one that does not respond
 * causes no refusal.
 * @throws ApiError that names the nodes and what they lack.
 */
export async function checkNodes(
  change: ProposedChange,
  deps: { readonly clock: Clock; readonly checkStorageSupport: CheckStorageSupport },
  { signal }: Abortable,
): Promise<readonly string[]> {
  const [pools, backups] = [findPoolNeeds(change), findBackupNeeds(change)];
  const nodes = [...new Set([...pools, ...backups].flatMap((need) => need.nodes))];
  const ask = (node: NodeId, options: Abortable) => {
    const own = pools.filter((need) => need.nodes.includes(node));
    const repositories = backups.flatMap((need) =>
      need.nodes.includes(node) ? need.repository : [],
    );
    const volumes = own.flatMap(({ dataNode = node, plain }) => (dataNode === node ? plain : []));
    const request = {
      ...(own.length > 0 && { volumes }),
      repositories: [...new Set(repositories)],
    };
    return deps.checkStorageSupport(node, request, options);
  };
  const alive = nodes.filter((node) => memberStatus(change.observations, node) === "alive");
  const { results } = await fanOut(alive, ask, { clock: deps.clock, concurrency: 32, signal });
  const reserved = new Map<NodeId, number>();
  for (const need of pools) reservePools(change, need, results, reserved);
  const warnings = backups.flatMap((need) => checkBackup(change, need, results));
  const silent = nodes.filter((node) => !results.has(node));
  if (silent.length > 0)
    warnings.push(
      `Support for copies and backups was not checked on ${listNodes(change, silent)}, which did not respond. See: skein status`,
    );
  return [...new Set(warnings)];
}

/** The groups that gain a volume or a copy. */
function findPoolNeeds(change: ProposedChange) {
  const { before, after, observations } = change;
  return involvedGroups(change).flatMap(({ volumes, mounts, policy }) => {
    const count = policy?.copies.count ?? 1;
    const isKnown = (name: string) => {
      const known = desiredGroupOf(before, name) ?? groupOfVolume(before, name);
      return known !== undefined && (known.policy?.copies.count ?? 1) >= count;
    };
    if (volumes.every(isKnown)) return [];
    const group = volumes.map((name) => groupOfVolume(after, name)).find(Boolean);
    const dataNode = findDataNode(after, mounts);
    return {
      volume: volumes.join(", "),
      count,
      dataNode,
      nodes: candidates(dataNode, count, eligibleNodes(change, mounts)),
      plain: volumes.filter((name) => !groupOfVolume(after, name)),
      holders: group ? [group.primary, ...group.standbys] : [],
      pooledBytes: (group && poolStatusOf(observations, group, group.primary)?.usedBytes) ?? 0,
    };
  });
}

/** The volumes that get a repository, or another one. */
function findBackupNeeds(change: ProposedChange) {
  const { before, after, services } = change;
  const known = new Map(
    mountsWithBackup(before, services).map((each) => [each.name, each.backup.repository]),
  );
  return mountsWithBackup(after, services).flatMap((mount) => {
    const { repository } = mount.backup;
    if (known.get(mount.name) === repository) return [];
    const { policy, mounts = [mount] } = desiredGroupOf(after, mount.name) ?? {};
    const dataNode = findDataNode(after, mounts);
    const nodes = candidates(dataNode, policy?.copies.count ?? 1, eligibleNodes(change, mounts));
    return { volume: mount.name, repository, dataNode, nodes };
  });
}

function candidates(dataNode: NodeId | undefined, count: number, eligible: readonly NodeId[]) {
  return dataNode === undefined
    ? eligible
    : [...new Set([dataNode, ...(count > 1 ? eligible : [])])];
}

/** Adds the space of a group's pools to `reserved`, since the groups of a change share the disks. */
function reservePools(
  change: ProposedChange,
  need: PoolNeed,
  answers: Answers,
  reserved: Map<NodeId, number>,
): void {
  const { volume, count, dataNode, nodes, plain, holders, pooledBytes } = need;
  const sizeOf = (name: string) =>
    Math.max(0, ...nodes.map((node) => answers.get(node)?.pools?.volumeBytes[name] ?? 0));
  const plainBytes = plain.reduce((sum, name) => sum + sizeOf(name), 0);
  const neededOn = (node: NodeId) =>
    (reserved.get(node) ?? 0) +
    (holders.includes(node) ? plainBytes : initialPoolBytes(pooledBytes + plainBytes));
  const freeOn = (node: NodeId) => answers.get(node)?.pools?.freeBytes ?? Number.MAX_SAFE_INTEGER;
  const problems = collectProblems(nodes, (node) => {
    const shortage = `Its pools need ${formatBytes(neededOn(node))}, but ${formatBytes(freeOn(node))} is available for them. Free disk space, or add a disk with --pool-dir.`;
    return (
      answers.get(node)?.pools?.unsupported ??
      (freeOn(node) < neededOn(node) ? shortage : undefined)
    );
  });
  if (dataNode && problems.has(dataNode))
    throw refusal(
      change,
      `Volume ${volume} cannot have copies or snapshots on ${nodeName(change.after, dataNode)}, which has its data.`,
      problems,
    );
  const fit = nodes.filter((node) => !problems.has(node));
  if (fit.length < Math.min(count, nodes.length))
    throw refusal(
      change,
      `Volume ${volume} needs a pool on ${pluralize(count, "node")}, but ${fit.length === 0 ? "none" : `only ${listNodes(change, fit)}`} can have one.`,
      problems,
    );
  const isFixed = (node: NodeId) => Number(node === dataNode || holders.includes(node));
  const spareOn = (node: NodeId) => freeOn(node) - neededOn(node);
  fit.sort((a, b) => isFixed(b) - isFixed(a) || spareOn(b) - spareOn(a));
  for (const node of fit.slice(0, count)) reserved.set(node, neededOn(node));
}

function checkBackup(change: ProposedChange, need: BackupNeed, answers: Answers): string[] {
  const { volume, repository, dataNode, nodes } = need;
  const problems = collectProblems(nodes, (node) => answers.get(node)?.repositories[repository]);
  if (problems.size === 0) return [];
  if (dataNode ? problems.has(dataNode) : problems.size === nodes.length)
    throw refusal(change, `Volume ${volume} cannot be backed up to ${repository}.`, problems);
  return [
    `Backups of ${volume} will fail while it is on these nodes:${formatProblems(change, problems)}`,
  ];
}

function collectProblems(
  nodes: readonly NodeId[],
  find: (node: NodeId) => string | undefined,
): Problems {
  return new Map(
    nodes.flatMap((node) => {
      const problem = find(node);
      return problem === undefined ? [] : [[node, problem]];
    }),
  );
}

function refusal(change: ProposedChange, summary: string, problems: Problems): ApiError {
  return new ApiError(
    "conflict",
    `${summary} No service was changed.${formatProblems(change, problems)}`,
  );
}

function formatProblems(change: ProposedChange, problems: Problems): string {
  return [...Map.groupBy(problems.keys(), (node) => problems.get(node))]
    .slice(0, maxNamedNodes)
    .map(([problem, nodes]) => `\n  ${listNodes(change, nodes)}: ${problem}`)
    .join("");
}

function listNodes({ after }: ProposedChange, nodes: readonly NodeId[]): string {
  const names = nodes
    .slice(0, maxNamedNodes)
    .map((node) => nodeName(after, node))
    .sort()
    .join(", ");
  return nodes.length > maxNamedNodes ? `${names} and ${nodes.length - maxNamedNodes} more` : names;
}
