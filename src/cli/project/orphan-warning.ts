import { isSwitchOn } from "../../compose/load/compose-settings.ts";
import { type ParseManifestOptions, parseManifest } from "../../compose/parse-manifest.ts";
import type { Session } from "../session/session.ts";

const maxNames = 20;

/**
 * Warns about deployed services that are not in the files, for example after a rename. Services of
 * other profiles do not count.
 */
export function warnOfOrphans(
  session: Session,
  options: ParseManifestOptions,
  /** Qualified names, such as `shop/old`. */
  others: readonly string[],
): void {
  if (others.length === 0 || isSwitchOn(options.environment, "COMPOSE_IGNORE_ORPHANS")) return;
  const whole = parseManifest({ ...options, profiles: ["*"] });
  // Profiles may conflict, for example over a port. Orphans cannot be identified then.
  if (whole.kind === "invalid") return;
  const { namespace, services } = whole.manifest;
  const known = new Set(services.map(({ name }) => `${namespace}/${name}`));
  const names = others.filter((name) => !known.has(name));
  if (names.length === 0) return;
  const shown = names.slice(0, maxNames);
  const more = names.length > shown.length ? `, and ${names.length - shown.length} more` : "";
  const next = `If they are no longer needed: skein rm ${shown.join(" ")}`;
  // Only `plan` gets here with this variable, and its preview does not show the removal.
  const removal = isSwitchOn(options.environment, "COMPOSE_REMOVE_ORPHANS")
    ? "COMPOSE_REMOVE_ORPHANS is true, so a deploy removes them."
    : undefined;
  session.note(
    `warning: not in the file, and still in namespace "${namespace}": ${shown.map((name) => name.slice(namespace.length + 1)).join(", ")}${more}. ${removal ?? next}\n`,
  );
}
