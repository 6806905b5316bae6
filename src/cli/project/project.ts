import { existsSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { checkTargetCluster } from "../../client/deploy/check-cluster.ts";
import { defaultFiles, defaultOverrides } from "../../compose/load/file-kinds.ts";
import { codeOf } from "../../lib/index.ts";
import { readFileBounded } from "../../lib/io/bounded-file.ts";
import { decodeText } from "../../lib/text.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import type { ManifestFlags } from "./manifest-files.ts";

/**
 * Finds the namespace that `skein up` would use in this folder. This loads the whole parser, so
 * call it only to resolve an ambiguous name.
 *
 * @throws CliError `usage` if an explicitly named file is unreadable
 */
export async function findProject(
  session: Session,
  flags: ManifestFlags,
): Promise<string | undefined> {
  if (session.namespace !== undefined) return session.namespace;
  return await unlessUnreadable(flags, async () => {
    if (!mayHaveProject(session, flags)) return undefined;
    const { readProjectNamespace } = await import("./manifest-files.ts");
    return await readProjectNamespace(toProjectContext(session), flags);
  });
}

/** See `Session.projectWith`. */
export async function findProjectWith(
  session: Session,
  flags: ManifestFlags,
  { service, besides }: { readonly service: string; readonly besides?: string | undefined },
): Promise<string | undefined> {
  return await unlessUnreadable(flags, async () => {
    if (!mayHaveProject(session, flags)) return undefined;
    if (besides !== undefined && sniffProjectName(session, flags) === besides) return undefined;
    const { readProjectOutline } = await import("./manifest-files.ts");
    const { namespace, services = [] } =
      (await readProjectOutline(toProjectContext(session), flags)) ?? {};
    return namespace !== besides && services.includes(service) ? namespace : undefined;
  });
}

/**
 * See `Session.projectToChange`.
 *
 * @throws CliError `usage` if there is a Compose file, but its project cannot be read
 */
export async function findProjectToChange(
  session: Session,
  flags: ManifestFlags,
  besides?: string,
): Promise<string | undefined> {
  if (!mayHaveProject(session, flags)) return undefined;
  const file = findDefaultFile(session);
  if (!isExplicit(session, flags)) {
    // A `.env` alone does not make the selected namespace a project.
    if (file === undefined && session.namespace !== undefined) return undefined;
    if (file !== undefined && isMarkedNotAProject(file)) return undefined;
  }
  const isSniffable = besides !== undefined && session.namespace === undefined;
  if (isSniffable && sniffProjectName(session, flags) === besides) return undefined;
  const project = await session.project?.();
  if (project === undefined && file !== undefined) {
    throw new CliError(
      "usage",
      "Cannot read the project's name from the Compose file in this folder. Correct the file, or name the namespace with -n.",
    );
  }
  return project === besides ? undefined : project;
}

/**
 * Whether a Compose file is named or found, and so limits a command to its services. A file that is
 * marked as not a project does not limit a command that has a namespace.
 */
export async function hasProjectFile(session: Session, flags: ManifestFlags): Promise<boolean> {
  if (flags.file !== undefined) return true;
  if (!mayHaveProject(session, flags)) return false;
  const { loadProjectVariables } = await import("./variables.ts");
  if ((await loadProjectVariables(session, flags)).files !== undefined) return true;
  const file = findDefaultFile(session);
  return file !== undefined && (session.namespace === undefined || !isMarkedNotAProject(file));
}

function findDefaultFile({ workingDirectory }: Session): string | undefined {
  return defaultFiles.map((name) => join(workingDirectory, name)).find(existsSync);
}

/** Marks a Compose file that is only for Docker Compose, such as one for local development. */
const notAProjectComment = /^# skein: not-a-project\s*$/m;

function isMarkedNotAProject(path: string): boolean {
  try {
    return (
      statSync(path).isFile() && notAProjectComment.test(decodeText(readFileBounded(path), path))
    );
  } catch {
    // Leave unreadable files to the parser.
    return false;
  }
}

/** Enforces the project's `x-context` for a command that does not read the manifest itself. */
export async function checkProjectCluster(session: Session, flags: ManifestFlags): Promise<void> {
  const expectedContext = await unlessUnreadable(flags, async () => {
    const { readProjectOutline } = await import("./manifest-files.ts");
    return (await readProjectOutline(toProjectContext(session), flags))?.context;
  });
  await checkTargetCluster(session, expectedContext);
}

/**
 * Ignores an unreadable default file, which must not block commands that only query the cluster.
 */
async function unlessUnreadable(
  flags: ManifestFlags,
  read: () => Promise<string | undefined>,
): Promise<string | undefined> {
  try {
    return await read();
  } catch (error) {
    if (codeOf(error) === "usage" && flags.file === undefined) return undefined;
    throw error;
  }
}

function toProjectContext({ workingDirectory, environment, signal }: Session) {
  return { workingDirectory, environment, signal, namespace: undefined, note: () => undefined };
}

function isExplicit({ environment }: Session, { file, envFile }: ManifestFlags): boolean {
  const variables = ["COMPOSE_FILE", "COMPOSE_ENV_FILES", "COMPOSE_PROJECT_NAME"];
  return Boolean(file || envFile || variables.some((name) => environment[name]));
}

function mayHaveProject(session: Session, flags: ManifestFlags): boolean {
  const isHere = (name: string) => existsSync(join(session.workingDirectory, name));
  return isExplicit(session, flags) || [...defaultFiles, ".env"].some(isHere);
}

const nameLine = /^name: +(["']?)([a-z0-9][a-z0-9_-]*)\1\s*$/;
/** Matches lines that cannot affect the project name. */
const otherLine =
  /^(?:$|[\s#]|---\s*$|(?:services|volumes|networks|secrets|configs|version|include|x-(?!namespace)[\w-]+):)/;

/** Reads the project name without the parser, which works in most folders. */
function sniffProjectName(session: Session, flags: ManifestFlags): string | undefined {
  const { workingDirectory } = session;
  const readFirst = (names: readonly string[]) => {
    const path = names.map((name) => join(workingDirectory, name)).find(existsSync);
    if (path === undefined) return "";
    if (!statSync(path).isFile()) throw new Error("Not a regular file.");
    return decodeText(readFileBounded(path), path);
  };
  try {
    if (isExplicit(session, flags) || readFirst([".env"]).includes("COMPOSE_")) return undefined;
    const texts = [readFirst(defaultFiles), readFirst(defaultOverrides)];
    if (!texts.every((text) => text === "" || /^services:/m.test(text))) return undefined;
    const last = texts
      .flatMap((text) => text.split("\n"))
      .findLast((line) => !otherLine.test(line));
    return last === undefined ? basename(workingDirectory) : nameLine.exec(last)?.[2];
  } catch {
    // Leave unreadable files to the parser.
    return undefined;
  }
}
