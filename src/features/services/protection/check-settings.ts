// Validates the protection settings of submitted specs, which need not come from a Compose file.

import { ApiError } from "../../../api/contract/problem.ts";
import type { ClusterFacts } from "../../../api/views/service-views.ts";
import type { ServiceSpec } from "../../../model/spec/index.ts";
import { findInvalidSettings } from "../../../model/spec/storage/validate-protection.ts";
import { checkVersionGates, findStoredValue } from "../../../model/state/index.ts";
import { describeMissingValue } from "../../../model/state/secrets/stored-values.ts";

/** @throws ApiError */
export function checkSettings(
  facts: Pick<ClusterFacts, "state" | "observations">,
  specs: readonly ServiceSpec[],
  { isDryRun }: { readonly isDryRun: boolean },
): void {
  const gate = checkVersionGates({ kind: "put_services", specs, nowMs: 0 }, facts);
  if (gate !== undefined) throw new ApiError("conflict", gate);
  for (const [name, settings] of specs.flatMap(({ volumes = {} }) => Object.entries(volumes))) {
    const [invalid] = findInvalidSettings(settings);
    if (invalid)
      throw new ApiError("invalid", `\`${invalid.field}\` of volume ${name} ${invalid.problem}.`);
    // A dry run has not stored the secrets of its file.
    if (settings.backup === undefined || isDryRun) continue;
    const secret = { kind: "secret", name: settings.backup.secret } as const;
    if (findStoredValue(facts.state, secret) === undefined)
      throw new ApiError(
        "not_found",
        `Volume ${name} cannot have backups. ${describeMissingValue(secret)}`,
      );
  }
}
