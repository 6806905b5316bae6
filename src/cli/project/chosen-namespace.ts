// Tells a namespace that the user chose for one command from the one that the folder gives.

import { type ParseManifestOptions, readManifestOutline } from "../../compose/parse-manifest.ts";
import { codeOf } from "../../lib/index.ts";
import type { Session } from "../session/session.ts";
import { loadProjectVariables, type VariableFlags } from "./variables.ts";

/** Whether a flag, the context, a variable of the shell or a named env file sets the namespace. */
export async function isNamespaceChosen(
  session: Session,
  { file, envFile }: VariableFlags,
  { files, namespace }: { readonly files: ParseManifestOptions; readonly namespace: string },
): Promise<boolean> {
  const { COMPOSE_PROJECT_NAME, COMPOSE_FILE, COMPOSE_PATH_SEPARATOR } = session.environment;
  if (session.namespace !== undefined || COMPOSE_PROJECT_NAME) return true;
  if (envFile !== undefined && files.projectName !== undefined) return true;
  const environment = { COMPOSE_FILE, COMPOSE_PATH_SEPARATOR };
  return (await readNamespaceWith({ ...session, environment }, file, files)) !== namespace;
}

/** The namespace of the files under other variables. Undefined if an env file is then invalid. */
async function readNamespaceWith(
  session: Session,
  file: VariableFlags["file"],
  files: ParseManifestOptions,
): Promise<string | undefined> {
  try {
    const { values } = await loadProjectVariables(session, file === undefined ? {} : { file });
    const { projectName: _current, ...unnamed } = files;
    const name = values["COMPOSE_PROJECT_NAME"];
    const options = { ...unnamed, environment: values, ...(name && { projectName: name }) };
    return readManifestOutline(options)?.namespace;
  } catch (error) {
    if (codeOf(error) === "usage") return undefined;
    throw error;
  }
}
