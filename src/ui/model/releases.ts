// Describes the releases of a project, and decides which are offered for a rollback.

import type { ReleaseView } from "../../api/contract/index.ts";
import { describeReleaseOutcome } from "../../lib/release-outcome.ts";
import type { Phrase, Tone } from "./status-labels.ts";

type Member = ReleaseView["services"][number];

const outcomeTones: Readonly<Record<ReleaseView["outcome"], Tone>> = {
  active: "plain",
  succeeded: "good",
  failed: "broken",
  rolled_back: "broken",
  superseded: "quiet",
};

export function describeRelease(release: ReleaseView): Phrase {
  const text = describeReleaseOutcome(release);
  if (release.outcome === "succeeded" && wasUndone(release))
    return { text: `${text}; rolled back later`, tone: "warning" };
  return { text, tone: outcomeTones[release.outcome] };
}

function wasUndone({ services }: ReleaseView): boolean {
  return services.some(({ wasRolledBack }) => wasRolledBack);
}

/** A release that was rolled back may have crashed after it had counted as a success. */
export function isReleaseOffered(release: ReleaseView): boolean {
  return release.isRestorable && !release.isCurrent && !wasUndone(release);
}

/** The members whose output may explain why the release was left. */
export function listSuspectMembers({ services, failedService }: ReleaseView): readonly Member[] {
  return services.filter(({ name, wasRolledBack }) =>
    failedService === undefined ? wasRolledBack : name === failedService,
  );
}

export function describeReleaseCause({ cause, source, promotedFrom }: ReleaseView): string {
  const causes = {
    deploy: "deployed",
    secret: "new secret or config",
    rollback: `back to release ${source}`,
    promotion: `promoted from ${promotedFrom}`,
    image_update: "newer image",
    earlier: "what ran before the first release",
  };
  return causes[cause];
}

/** Summarizes the change to a service, for when no changed fields are known. */
export function summarizeMember({ previous, revision, isStopped }: Member): string {
  if (previous === revision) return isStopped ? "stopped" : "changed";
  return previous === undefined ? "new" : `revision ${previous} → ${revision}`;
}

/** `services` also has the orphans that could not return, which `removed` names already. */
export function listChangedMembers({ services, removed }: ReleaseView): readonly Member[] {
  return services.filter(({ name }) => !removed.includes(name));
}

/** What became of the services in `removed`. */
export function describeRemoval({ outcome }: ReleaseView): string {
  if (outcome === "succeeded") return "removed";
  return outcome === "active" ? "to be removed" : "was to be removed";
}
