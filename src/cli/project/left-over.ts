import { type ParseManifestOptions, parseManifest } from "../../compose/parse-manifest.ts";
import type { Session } from "../session/session.ts";

/** More names than this nobody reads. */
const maxNames = 20;

/**
 * Names the services of the namespace that the files do not have: whoever takes one out of a
 * file, or renames it, has it running still. What other profiles of the files have is theirs.
 */
export function noteLeftOver(
  session: Session,
  options: ParseManifestOptions,
  /** `shop/old`, as the daemon tells of them. */
  others: readonly string[],
  /** Where the namespace has come from so far: then they may well be another project's. */
  otherFolder?: string,
): void {
  if (others.length === 0) return;
  const whole = parseManifest({ ...options, profiles: ["*"] });
  // Profiles may exclude each other, as by one port. Whose the services are is not known then.
  if (whole.kind === "invalid") return;
  const { namespace, services } = whole.manifest;
  const known = new Set(services.map(({ name }) => `${namespace}/${name}`));
  const names = others.filter((name) => !known.has(name));
  if (names.length === 0) return;
  const shown = names.slice(0, maxNames);
  const more = names.length > shown.length ? `, and ${names.length - shown.length} more` : "";
  const next =
    otherFolder === undefined
      ? `If nobody needs them: skein rm ${shown.join(" ")}`
      : `It was last deployed from ${otherFolder}, whose project they may be of.`;
  session.note(
    `warning: not in the file, and still in namespace "${namespace}": ${shown.map((name) => name.slice(namespace.length + 1)).join(", ")}${more}. ${next}\n`,
  );
}
