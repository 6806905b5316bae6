import { findsManifest, type ManifestFlags } from "../project/manifest-files.ts";
import { findProject } from "../project/project.ts";
import { pathOf } from "../session/command-tree.ts";
import { withKind } from "../session/kinds.ts";
import { type Session, servicesCalled } from "../session/session.ts";
import { type Offer, offerText } from "./translate.ts";

const noFile = "No Compose file was found here: name yours and, for a stack, its name with -n.";
const noProject = "No Compose file was found here: name the namespace.";

/** Adds `-f FILE` to a suggested command if this folder lacks the right Compose file. */
export async function offerWithFile(
  session: Session,
  offer: Offer,
  flags: ManifestFlags,
): Promise<string | undefined> {
  if (flags.file !== undefined) return undefined;
  const isChange = pathOf(offer.command).join(" ") === "up";
  const stack = isChange ? await otherStack(session, offer, flags) : undefined;
  if (stack === undefined)
    return findsManifest(session) ? undefined : extended(offer, noFile, "-f FILE");
  const note = `This belongs to ${stack}, not to this folder's project: name the file that defines it.`;
  return extended(offer, note, session.namespace === undefined ? `-f FILE -n ${stack}` : "-f FILE");
}

/** Adds `-n NAMESPACE` to a suggested project-wide command if this folder has no project. */
export async function offerWithNamespace(
  session: Session,
  offer: Offer,
): Promise<string | undefined> {
  const project = await session.project?.();
  return project === undefined ? extended(offer, noProject, "-n NAMESPACE") : undefined;
}

function extended({ notes, line }: Offer, note: string, flags: string): string {
  return offerText([...notes, note], [`${line} ${flags}`]);
}

/** Returns the targeted namespace if it differs from that of the local Compose file. */
async function otherStack(
  session: Session,
  offer: Offer,
  flags: ManifestFlags,
): Promise<string | undefined> {
  const stack = session.namespace ?? (await namespaceOfNamed(session, offer));
  if (stack === undefined) return undefined;
  const own = await findProject({ ...session, namespace: undefined }, flags);
  return stack === own ? undefined : stack;
}

async function namespaceOfNamed({ client, signal }: Session, { dropped }: Offer) {
  if (dropped.length === 0) return undefined;
  const services = await client.call("listServices", { query: {}, signal }).catch(() => []);
  const named = dropped
    .map((word) => servicesCalled(services, word.replace(withKind, "$2")))
    .findLast((found) => found.length > 0);
  return named?.length === 1 ? named[0]?.namespace : undefined;
}
