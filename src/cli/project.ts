import { existsSync } from "node:fs";
import { join } from "node:path";
import { codeOf } from "../kernel/index.ts";
import type { ManifestFlags } from "./manifest-files.ts";
import type { Session } from "./session.ts";
import { defaultFiles } from "./usual-files.ts";

/**
 * The namespace that `skein up` would use here. It takes the whole parser to say that exactly, so
 * it is asked for only where a name is in doubt.
 * @throws CliError `usage` for files that were named and cannot be read
 */
export async function findProject(
  session: Session,
  flags: ManifestFlags,
): Promise<string | undefined> {
  if (session.namespace !== undefined) return session.namespace;
  try {
    const { workingDirectory, environment, signal } = session;
    const isNamed =
      flags.file ||
      flags.envFile ||
      environment["COMPOSE_FILE"] ||
      environment["COMPOSE_PROJECT_NAME"];
    const isHere = (name: string) => existsSync(join(workingDirectory, name));
    if (!isNamed && ![...defaultFiles, ".env"].some(isHere)) return undefined;
    const { namespaceHere } = await import("./manifest-files.ts");
    const place = {
      workingDirectory,
      environment,
      signal,
      namespace: undefined,
      note: () => undefined,
    };
    return await namespaceHere(place, flags);
  } catch (error) {
    // What merely lies here must not keep anybody from looking at the cluster.
    if (codeOf(error) === "usage" && flags.file === undefined) return undefined;
    throw error;
  }
}
