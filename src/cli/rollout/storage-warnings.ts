import type { Session } from "../session/session.ts";

/** Prints the storage warnings of a namespace or one of its services, except those in `shown`. */
export async function warnOfStorage(
  { client, signal, note }: Session,
  { namespace, name }: { readonly namespace: string; readonly name?: string },
  shown: readonly string[] = [],
): Promise<void> {
  const query = name === undefined ? {} : { service: name };
  // Best effort: an older daemon lacks the route.
  const warnings = await client
    .call("storageWarnings", { params: { namespace }, query, signal })
    .catch(() => []);
  for (const warning of warnings) if (!shown.includes(warning)) note(`warning: ${warning}\n`);
}
