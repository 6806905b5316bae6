// Finds a project that is deployed under the namespace that releases before 0.5 derived for it.
// They read only the `.env` beside the Compose file, so they could miss the project's name.

import { type ParseManifestOptions, readManifestOutline } from "../../compose/parse-manifest.ts";
import type { Manifest } from "../../model/spec/index.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { loadProjectVariables, type VariableFlags } from "./variables.ts";

type Project = { readonly files: ParseManifestOptions; readonly manifest: Manifest };

/** Refuses a deploy that would create a second copy of the project, on empty volumes. */
export async function assertNotInFormerNamespace(
  session: Session,
  flags: VariableFlags,
  { files, manifest }: Project,
): Promise<void> {
  const former = await readFormerNamespace(session, flags, files);
  if (former === undefined || former === manifest.namespace) return;
  const { client, signal } = session;
  const isDeployedIn = async (namespace: string) => {
    const deployed = await client.call("listServices", { query: { namespace }, signal });
    return deployed.some(({ name }) => manifest.services.some((spec) => spec.name === name));
  };
  if ((await isDeployedIn(manifest.namespace)) || !(await isDeployedIn(former))) return;
  throw new CliError(
    "usage",
    `This project's services run in namespace ${former}, but its env files select ${manifest.namespace}. To update them, add -n ${former} to this command, or set COMPOSE_PROJECT_NAME to that. For a second copy with volumes of its own, add -n ${manifest.namespace}.`,
  );
}

/** Undefined if those releases read the same env files, or could not have deployed the project. */
async function readFormerNamespace(
  session: Session,
  flags: VariableFlags,
  options: ParseManifestOptions,
): Promise<string | undefined> {
  const { COMPOSE_ENV_FILES, COMPOSE_DISABLE_ENV_FILE, ...environment } = session.environment;
  const mayDiffer =
    COMPOSE_ENV_FILES || COMPOSE_DISABLE_ENV_FILE || options.environment["COMPOSE_FILE"];
  if (!mayDiffer || flags.envFile !== undefined || session.namespace !== undefined)
    return undefined;
  const file = options.files.map(({ name }) => name);
  const variables = await loadProjectVariables({ ...session, environment }, { file }).catch(
    () => undefined,
  );
  if (variables === undefined) return undefined;
  const { projectName: _current, ...unnamed } = options;
  const { values } = variables;
  const name = values["COMPOSE_PROJECT_NAME"];
  return readManifestOutline({
    ...unnamed,
    environment: values,
    ...(name && { projectName: name }),
  })?.namespace;
}
