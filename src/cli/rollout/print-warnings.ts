import { messageOf } from "../../lib/index.ts";
import type { Session } from "../session/session.ts";

/**
 * Prints the warnings that a query returns after a change. The change stands if the query fails,
 * but silence would suggest that all is well.
 */
export async function printWarnings(
  { signal, note }: Session,
  subject: string,
  query: Promise<readonly string[]>,
): Promise<void> {
  const warnings = await query.catch((error: unknown) =>
    signal.aborted ? [] : [`could not check ${subject}: ${messageOf(error)}`],
  );
  for (const warning of warnings) note(`warning: ${warning}\n`);
}
