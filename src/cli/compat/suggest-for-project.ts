import { hasDefaultManifest, type ManifestFlags } from "../project/manifest-files.ts";
import { findProject } from "../project/project.ts";
import { commandPath } from "../session/command-tree.ts";
import { kindPrefixPattern } from "../session/kind-prefix.ts";
import { matchServices, type Session } from "../session/session.ts";
import { type CommandSuggestion, formatSuggestion } from "./translate.ts";

const noFile = "No Compose file was found here: name yours and, for a stack, its name with -n.";
const noProject = "No Compose file was found here: name the namespace.";

/** Adds `-f FILE` to a suggested command if this folder lacks the right Compose file. */
export async function suggestWithFile(
  session: Session,
  suggestion: CommandSuggestion,
  flags: ManifestFlags,
): Promise<string | undefined> {
  if (flags.file !== undefined) return undefined;
  const isChange = commandPath(suggestion.command).join(" ") === "up";
  const stack = isChange ? await findOtherStack(session, suggestion, flags) : undefined;
  if (stack === undefined)
    return (await hasDefaultManifest(session))
      ? undefined
      : appendFlags(suggestion, noFile, "-f FILE");
  const note = `This belongs to ${stack}, not to this folder's project: name the file that defines it.`;
  return appendFlags(
    suggestion,
    note,
    session.namespace === undefined ? `-f FILE -n ${stack}` : "-f FILE",
  );
}

/** Adds `-n NAMESPACE` to a suggested project-wide command if this folder has no project. */
export async function suggestWithNamespace(
  session: Session,
  suggestion: CommandSuggestion,
): Promise<string | undefined> {
  const project = await session.project?.();
  return project === undefined ? appendFlags(suggestion, noProject, "-n NAMESPACE") : undefined;
}

function appendFlags({ notes, line }: CommandSuggestion, note: string, flags: string): string {
  return formatSuggestion([...notes, note], [`${line} ${flags}`]);
}

/** Returns the targeted namespace if it differs from that of the local Compose file. */
async function findOtherStack(
  session: Session,
  suggestion: CommandSuggestion,
  flags: ManifestFlags,
): Promise<string | undefined> {
  const stack = session.namespace ?? (await inferNamespace(session, suggestion));
  if (stack === undefined) return undefined;
  const localProject = await findProject({ ...session, namespace: undefined }, flags);
  return stack === localProject ? undefined : stack;
}

async function inferNamespace({ client, signal }: Session, { dropped }: CommandSuggestion) {
  if (dropped.length === 0) return undefined;
  const services = await client.call("listServices", { query: {}, signal }).catch(() => []);
  const named = dropped
    .map((word) => matchServices(services, word.replace(kindPrefixPattern, "$2")))
    .findLast((found) => found.length > 0);
  return named?.length === 1 ? named[0]?.namespace : undefined;
}
