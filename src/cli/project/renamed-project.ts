// Keeps a project that is named after its folder from starting on empty volumes beside its data,
// as after the folder was renamed. Only this computer knows that it is the same folder.

import { relative, resolve } from "node:path";
import { type ParseManifestOptions, readManifestOutline } from "../../compose/parse-manifest.ts";
import type { Manifest } from "../../model/spec/index.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { DeploymentHistory } from "./deployment-history.ts";

type Project = {
  readonly files: ParseManifestOptions;
  readonly manifest: Manifest;
  readonly clusterId: string;
};

/** Refuses the first deploy under the folder's name, if the same files have data under another. */
export async function assertNotRenamed(session: Session, project: Project): Promise<void> {
  const { client, signal } = session;
  const { files, manifest } = project;
  const { namespace } = manifest;
  const { history, paths } = openHistory(session, project);
  if (history.listNamespaces().includes(namespace)) return;
  const formerNames = history.listNamespaces(paths);
  if (formerNames.length === 0 || !isNamedAfterFolder(files, namespace)) return;
  const deployed = await client.call("listServices", { query: { namespace }, signal });
  if (deployed.length > 0) return;
  const { listLeftBehind } = await import("./former-data.ts");
  for (const former of formerNames) {
    const volumes = await listLeftBehind(session, manifest, former);
    if (volumes.length === 0) continue;
    throw new CliError(
      "usage",
      `This folder was deployed as ${former}, which has data in ${volumes.join(", ")}. As ${namespace}, the project would start with empty volumes.\nTo keep using the data, add -n ${former} to this command, or give the project that \`name:\`. For a second copy with volumes of its own, deploy once with -n ${namespace}.`,
    );
  }
}

export function rememberDeployment(session: Session, project: Project): void {
  const { history, paths } = openHistory(session, project);
  history.remember(project.manifest.namespace, paths);
}

function openHistory({ environment, workingDirectory }: Session, { files, clusterId }: Project) {
  const folder = resolve(workingDirectory, files.projectPath ?? "");
  const paths = files.files.map(({ name }) => relative(folder, resolve(workingDirectory, name)));
  return { history: new DeploymentHistory(environment, clusterId, folder), paths };
}

/** False if a flag, the context, a variable or the file has chosen the name. */
function isNamedAfterFolder(files: ParseManifestOptions, namespace: string): boolean {
  return readManifestOutline({ ...files, directory: `not-${namespace}` })?.namespace !== namespace;
}
