import type { Session } from "../session/session.ts";
import { printWarnings } from "./print-warnings.ts";

/** Prints the storage warnings of a namespace or one of its services, except those in `shown`. */
export async function warnOfStorage(
  session: Session,
  { namespace, name }: { readonly namespace: string; readonly name?: string },
  shown: readonly string[] = [],
): Promise<void> {
  const query = name === undefined ? {} : { service: name };
  const warnings = session.client
    .call("storageWarnings", { params: { namespace }, query, signal: session.signal })
    .then((all) => all.filter((warning) => !shown.includes(warning)));
  await printWarnings(session, `the storage of ${namespace}`, warnings);
}
