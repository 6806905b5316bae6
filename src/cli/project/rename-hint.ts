import { hasReason } from "../../api/contract/problem.ts";
import { findOrphans } from "../../client/deploy/orphans.ts";
import type { ParseManifestOptions } from "../../compose/parse-manifest.ts";
import { CodedError } from "../../lib/index.ts";
import type { Session } from "../session/session.ts";

/** Explains an address conflict that a renamed service or project has with its former name. */
export async function withRenameHint(
  session: Session,
  error: unknown,
  { namespace, files }: { readonly namespace: string; readonly files: ParseManifestOptions },
): Promise<unknown> {
  if (!hasReason(error, "address_taken")) return error;
  const { client, signal } = session;
  const { message, details: { service, owner, summary, remedy } = {} } = error;
  const [stack, ownerName] = owner?.split("/") ?? [];
  if (stack !== undefined && ownerName === service?.split("/")[1]) {
    // This is probably the same service, so do not suggest removing it.
    const hint =
      session.namespace === undefined
        ? ` If this file was deployed as ${stack} and you mean to update that, add -n ${stack} to this command.`
        : "";
    return new CodedError("port_taken", `${summary}. ${remedy} for this one.${hint}`, {
      cause: error,
    });
  }
  const orphans = await client
    .call("listServices", { query: { namespace }, signal })
    .then((present) => findOrphans(present, files))
    .catch(() => []);
  const holder = orphans.find(({ name }) => owner === `${namespace}/${name}`);
  if (holder === undefined) return error;
  const hint = `The file has no ${holder.name}. If it was renamed, add --remove-orphans to this command.`;
  return new CodedError("port_taken", `${message}\n${hint}`, { cause: error });
}
