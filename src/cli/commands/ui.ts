import { CliError } from "../cli-error.ts";
import type { Session } from "../session.ts";

/** `skein ui [PLACE]` */
export async function ui(
  _session: Session,
  _place: readonly string[],
  _options: { readonly readOnly?: boolean },
): Promise<void> {
  throw new CliError("usage", "The terminal view is not there yet. See: skein status");
}
