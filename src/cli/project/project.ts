import { existsSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { checkTargetCluster } from "../../api/client/right-cluster.ts";
import { codeOf } from "../../lib/index.ts";
import { readFileBounded } from "../../lib/io/bounded-file.ts";
import type { Session } from "../session/session.ts";
import type { ManifestFlags } from "./manifest-files.ts";
import { defaultFiles, defaultOverrides } from "./usual-files.ts";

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
    const { namespaceHere } = await import("./manifest-files.ts");
    return await namespaceHere(placeOf(session), flags);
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
    if (besides !== undefined && plainName(session, flags) === besides) return undefined;
    const { outlineHere } = await import("./manifest-files.ts");
    const { namespace, services = [] } = (await outlineHere(placeOf(session), flags)) ?? {};
    return namespace !== besides && services.includes(service) ? namespace : undefined;
  });
}

/** Enforces the project's `x-context` for a command that does not read the manifest itself. */
export async function checkClusterOfProject(session: Session, flags: ManifestFlags): Promise<void> {
  const wanted = await unlessUnreadable(flags, async () => {
    const { outlineHere } = await import("./manifest-files.ts");
    return (await outlineHere(placeOf(session), flags))?.context;
  });
  await checkTargetCluster(session, wanted);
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

function placeOf({ workingDirectory, environment, signal }: Session) {
  return { workingDirectory, environment, signal, namespace: undefined, note: () => undefined };
}

function isNamed({ environment }: Session, { file, envFile }: ManifestFlags): boolean {
  return Boolean(
    file || envFile || environment["COMPOSE_FILE"] || environment["COMPOSE_PROJECT_NAME"],
  );
}

function mayHaveProject(session: Session, flags: ManifestFlags): boolean {
  const isHere = (name: string) => existsSync(join(session.workingDirectory, name));
  return isNamed(session, flags) || [...defaultFiles, ".env"].some(isHere);
}

const nameLine = /^name: +(["']?)([a-z0-9][a-z0-9_-]*)\1\s*$/;
/** Matches lines that cannot affect the project name. */
const otherLine =
  /^(?:$|[\s#]|---\s*$|(?:services|volumes|networks|secrets|configs|version|include|x-(?!namespace)[\w-]+):)/;

/** Reads the project name without the parser, which works in most folders. */
function plainName(session: Session, flags: ManifestFlags): string | undefined {
  const { workingDirectory } = session;
  const textOf = (names: readonly string[]) => {
    const path = names.map((name) => join(workingDirectory, name)).find(existsSync);
    if (path === undefined) return "";
    if (!statSync(path).isFile()) throw new Error("Not a regular file.");
    return readFileBounded(path).toString();
  };
  try {
    if (isNamed(session, flags) || textOf([".env"]).includes("COMPOSE_")) return undefined;
    const texts = [textOf(defaultFiles), textOf(defaultOverrides)];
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
