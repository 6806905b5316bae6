// Validates the protection settings of submitted specs, which need not come from a Compose file.

import { findInvalidSettings } from "../../../model/spec/storage/validate-protection.ts";
import { checkVersionGates, findStoredValue } from "../../../model/state/index.ts";
import { describeMissingValue } from "../../../model/state/secrets/stored-values.ts";
import type { Finding } from "../review/finding.ts";
import { listClientSpecs, type ProposedChange } from "../review/proposed-change.ts";

/** Returns the first error. */
export function checkSettings(change: ProposedChange): Finding | undefined {
  const { before: state, observations, isDryRun } = change;
  const specs = listClientSpecs(change);
  const gate = checkVersionGates(
    { kind: "put_services", specs, nowMs: 0 },
    { state, observations },
  );
  if (gate !== undefined) return { kind: "error", code: "conflict", message: gate };
  for (const [name, settings] of specs.flatMap(({ volumes = {} }) => Object.entries(volumes))) {
    const [invalid] = findInvalidSettings(settings);
    if (invalid)
      return {
        kind: "error",
        code: "invalid",
        message: `\`${invalid.field}\` of volume ${name} ${invalid.problem}.`,
      };
    // A dry run has not stored the secrets of its file.
    if (settings.backup === undefined || isDryRun) continue;
    const secret = { kind: "secret", name: settings.backup.secret } as const;
    if (findStoredValue(state, secret) === undefined)
      return {
        kind: "error",
        code: "not_found",
        message: `Volume ${name} cannot have backups. ${describeMissingValue(secret)}`,
      };
  }
  return undefined;
}
