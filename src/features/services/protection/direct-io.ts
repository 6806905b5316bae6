// Refuses databases that write to a pool with direct I/O, on kernels where that is unsafe.
//
// There, btrfs computes a checksum from the application's own buffer. If the buffer changes during
// the write, the checksum is wrong, and the block can no longer be read or sent.

import type { NodeId } from "../../../lib/index.ts";
import { isAtLeast } from "../../../lib/supported-versions.ts";
import {
  containersOf,
  type ServiceSpec,
  type TaskTemplate,
  withoutPin,
} from "../../../model/spec/index.ts";
import { nodeName, sameValue, serviceKeyOf } from "../../../model/state/index.ts";
import type { DesiredGroup } from "../../../model/state/replication/desired-groups.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import type { Finding } from "../review/finding.ts";
import type { ProposedChange } from "../review/proposed-change.ts";
import { eligibleNodes, findDataNode, involvedGroups } from "./involved-volumes.ts";

const firstSafeKernel = "6.15";
/** The long-term series that has received the fix, and its first release with it. */
const backport = { series: "6.12", since: "6.12.77" };
const maxNamedNodes = 5;

/** The images with InnoDB, and the version from which direct I/O is their default. */
const innodbImages = [
  { name: /^(?:mysql|percona)(?:-server|-xtradb-cluster)?$/, directSince: "8.4" },
  { name: /^mariadb(?:-galera)?$/, directSince: "10.6" },
];
const innodbDataPath = /^\/var\/lib\/mysql\/?$/;

type Container = Pick<TaskTemplate, "image" | "entrypoint" | "command" | "environment" | "mounts">;

export function reviewDirectIo(change: ProposedChange): readonly Finding[] {
  // A pod would start before a later object could solve the problem. A rollback stays possible.
  const isObject = change.commands.some(({ kind }) => kind === "put_object");
  return involvedGroups(change).flatMap((group) => {
    const nodes = listUnsafeNodes(change, group);
    if (nodes.length === 0) return [];
    const isKnownUnsafe = nodes.some((node) => change.observations.reports.get(node)?.kernel);
    return group.services.flatMap((spec) => {
      const key = serviceKeyOf(spec);
      if (!change.services.has(key)) return [];
      const pooled = group.mounts.filter(
        ({ service, name, isWritten }) =>
          service === key && isWritten && group.volumes.includes(name),
      );
      return containersOf(spec.template).flatMap(({ template }): Finding | [] => {
        const mount = pooled.find((each) =>
          template.mounts.some(({ target }) => target === each.spec?.target),
        );
        const remedy = mount && findDirectIoRemedy(template);
        if (mount === undefined || remedy === undefined) return [];
        const message = `${key} writes to the pool of volume ${mount.name} with direct I/O, which can make its files unreadable before Linux ${firstSafeKernel}, or ${backport.since} in that series: ${formatNodes(change, nodes)}. ${remedy}`;
        return isKnownUnsafe && !continuesAsBefore(change, spec, mount.name)
          ? { kind: "error", code: "conflict", message, ...(isObject && { isFinal: true }) }
          : { kind: "warning", message };
      });
    });
  });
}

/**
 * Whether the data is in a pool already, and no container is replaced. A refusal would then protect
 * nothing, but block the project's other changes, or its restore from a backup.
 */
function continuesAsBefore({ before }: ProposedChange, spec: ServiceSpec, volume: string): boolean {
  const record = before.storage?.get(volume);
  if (record?.protection?.replication === undefined || record.locations.length === 0) return false;
  const deployed = before.services.get(serviceKeyOf(spec))?.spec;
  return deployed === undefined || sameValue(deployed.template, spec.template);
}

/** Returns how to turn direct I/O off, or undefined if the container is not known to use it. */
export function findDirectIoRemedy(container: Container): string | undefined {
  const { entrypoint = [], command = [], environment } = container;
  // Some images take further flags from a variable, such as MYSQL_EXTRA_FLAGS.
  const flags = [...entrypoint, ...command, ...Object.values(environment)].join(" ");
  if (/debug[_-]io[_-]direct=["']?(?:data|wal)/.test(flags))
    return "Remove `debug_io_direct` from its settings.";
  const method = [...flags.matchAll(/innodb[_-]flush[_-]method[= ]["']?(\w+)/g)].at(-1)?.[1];
  const isDirect =
    method === undefined
      ? isDirectByDefault(container) || /innodb[_-]dedicated[_-]server(?!=(?:0|off))/i.test(flags)
      : !/^(?:fsync|littlesync|nosync)$/i.test(method);
  if (!isDirect) return undefined;
  return "Add `--innodb-flush-method=fsync` to its arguments, even if a configuration file has that setting.";
}

function isDirectByDefault({ image, entrypoint = [], command = [], mounts }: Container): boolean {
  // The same images also run clients, such as mysqldump.
  const words = [...entrypoint, ...command];
  const startsServer =
    words.length === 0 ||
    words[0]?.startsWith("-") ||
    /\b(?:mysqld|mariadbd)(?:\b|_safe)/.test(words.join(" "));
  if (!startsServer) return false;
  const [name = "", tag = ""] = (withoutPin(image).split("/").at(-1) ?? "").split(":");
  const known = innodbImages.find((each) => each.name.test(name));
  // An image that was built on one of them has another name, but the same data directory.
  if (known === undefined) return mounts.some(({ target }) => innodbDataPath.test(target));
  const [, major, minor] = /^(\d+)(?:\.(\d+))?/.exec(tag) ?? [];
  if (major === undefined) return true; // Such as `latest` or `lts`.
  // A tag without a minor version follows the newest one.
  return isAtLeast(`${major}.${minor ?? Number.MAX_SAFE_INTEGER}`, known.directSince);
}

/** The nodes that may become the primary, unless they report a safe kernel. */
function listUnsafeNodes(change: ProposedChange, group: DesiredGroup): readonly NodeId[] {
  const { after, observations } = change;
  const dataNode = findDataNode(after, group.mounts);
  const standbys = group.volumes.flatMap((name) => groupOfVolume(after, name)?.standbys ?? []);
  const holders = dataNode === undefined ? [] : [dataNode, ...standbys];
  // Even a single copy moves to another node in a drain.
  const nodes = new Set([...holders, ...eligibleNodes(change, group.mounts)]);
  return [...nodes].filter((node) => {
    const kernel = observations.reports.get(node)?.kernel;
    return kernel === undefined || !isSafeKernel(kernel);
  });
}

function isSafeKernel(version: string): boolean {
  const hasBackport = version.startsWith(`${backport.series}.`);
  return isAtLeast(version, hasBackport ? backport.since : firstSafeKernel);
}

function formatNodes({ after, observations }: ProposedChange, nodes: readonly NodeId[]): string {
  const texts = nodes.map((node) => {
    const kernel = observations.reports.get(node)?.kernel;
    return `${nodeName(after, node)} ${kernel === undefined ? "reports no version" : `has ${kernel}`}`;
  });
  const named = texts.sort().slice(0, maxNamedNodes).join(", ");
  return nodes.length > maxNamedNodes
    ? `${named}, and ${nodes.length - maxNamedNodes} more`
    : named;
}
