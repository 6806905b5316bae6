import { posix } from "node:path";
import { mountsOf, type ServiceSpec } from "../../model/spec/index.ts";
import type { Session } from "../session/session.ts";

/**
 * Warns of local paths that another project syncs too, since each gets its own copy. The cluster
 * does not know where projects lie, so they are taken to be in sibling folders.
 */
export async function warnOfSharedFolders(
  { client, signal, note }: Session,
  specs: readonly ServiceSpec[],
): Promise<void> {
  const ownPaths = specs.flatMap(listSyncedPaths);
  if (ownPaths.length === 0) return;
  // A deploy can be queued while this fails.
  const deployed = await client.call("listServices", { query: {}, signal }).catch(() => []);
  const warnings = new Set<string>();
  for (const other of deployed.flatMap(({ spec }) => listSyncedPaths(spec))) {
    for (const own of ownPaths) {
      if (own.namespace === other.namespace || (own.readOnly && other.readOnly)) continue;
      if (!overlap(own.location, other.location)) continue;
      warnings.add(
        `${own.path} is split: project ${other.namespace} mounts it too, and each project has its own copy. To share it, mount an absolute path or an external volume in both. If both only read it, add \`:ro\`.`,
      );
    }
  }
  for (const warning of warnings) note(`warning: ${warning}\n`);
}

function listSyncedPaths({ namespace, template }: ServiceSpec) {
  return mountsOf(template).flatMap(({ delivery, readOnly }) => {
    if (delivery === undefined) return [];
    const { path } = delivery;
    const location = /^[~/]/.test(path) ? path : posix.join(namespace, path);
    return { namespace, path, location, readOnly };
  });
}

function overlap(a: string, b: string): boolean {
  return `${a}/`.startsWith(`${b}/`) || b.startsWith(`${a}/`);
}
