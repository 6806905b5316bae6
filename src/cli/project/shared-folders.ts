import { homedir } from "node:os";
import { resolve } from "node:path";
import type { ParseManifestOptions } from "../../compose/parse-manifest.ts";
import { mountsOf, type ServiceSpec } from "../../model/spec/index.ts";
import type { Session } from "../session/session.ts";
import { DeploymentHistory } from "./deployment-history.ts";

/** Warns of local directories that another project syncs too, since each gets its own copy. */
export async function warnOfSharedFolders(
  { client, signal, note, environment, workingDirectory }: Session,
  { projectPath = "." }: Pick<ParseManifestOptions, "projectPath">,
  specs: readonly ServiceSpec[],
): Promise<void> {
  const ownPaths = specs.flatMap(syncedPaths);
  if (ownPaths.length === 0) return;
  // Best effort: the deployment does not depend on this warning.
  const responses = await Promise.all([
    client.call("status", { signal }),
    client.call("listServices", { query: {}, signal }),
  ]).catch(() => undefined);
  if (responses === undefined) return;
  const [{ clusterId }, services] = responses;
  const folder = resolve(workingDirectory, projectPath);
  const deployments = new DeploymentHistory(environment);
  const absolute = (base: string, path: string) =>
    resolve(base, path.replace(/^~/, environment["HOME"] || homedir()));
  const warnings = services
    .flatMap(({ spec }) => syncedPaths(spec))
    .flatMap((other) => {
      const { namespace } = other;
      // A project that was deployed from elsewhere is assumed to be in a sibling folder.
      const base =
        deployments.lastFolder({ clusterId, namespace, folder }) ?? `${folder}-${namespace}`;
      return ownPaths
        .filter((each) => each.namespace !== namespace && !(each.readOnly && other.readOnly))
        .filter(({ path }) => overlap(absolute(folder, path), absolute(base, other.path)))
        .map(
          ({ path }) =>
            `${path} is split: project ${namespace} mounts it too, and each project has its own copy. To share it, mount an absolute path or an external volume in both.`,
        );
    });
  for (const warning of new Set(warnings)) note(`warning: ${warning}\n`);
}

function syncedPaths({ namespace, template }: ServiceSpec) {
  return mountsOf(template).flatMap(({ delivery: sync, readOnly }) =>
    sync ? { namespace, path: sync.path, readOnly } : [],
  );
}

function overlap(a: string, b: string): boolean {
  return `${a}/`.startsWith(`${b}/`) || b.startsWith(`${a}/`);
}
