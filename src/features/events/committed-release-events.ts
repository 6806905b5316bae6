// Derives the events for the beginning and the end of a release from a committed entry.

import { splitMembers } from "../../api/views/release-members.ts";
import { shortCommit } from "../../lib/git-names.ts";
import { diffMaps } from "../../lib/persistent-map.ts";
import type { Release, ReleaseMember } from "../../model/state/releases/release-record.ts";
import type { EventDraft } from "./event.ts";
import type { StateTransition } from "./state-transition.ts";

type Text = Pick<EventDraft, "reason" | "message">;

export function releaseEvents({ before, after }: StateTransition): readonly EventDraft[] {
  if (before.releases === after.releases) return [];
  const drafts: EventDraft[] = [];
  for (const change of diffMaps(before.releases ?? new Map(), after.releases ?? new Map())) {
    const history: readonly Release[] = change.after ?? [];
    const earlier: readonly Release[] = change.before ?? [];
    for (const release of history) {
      const was = earlier.find(({ number }) => number === release.number);
      if (release.cause === "earlier" || was?.outcome === release.outcome) continue;
      const object = { kind: "release", namespace: change.key, name: String(release.number) };
      if (was === undefined) drafts.push({ object, ...describeStart(release) });
      const end = describeEnd(release);
      if (end !== undefined) drafts.push({ object, ...end });
    }
  }
  return drafts;
}

function describeStart(release: Release): Text {
  const { number, cause, source, promotedFrom, commit } = release;
  const { changed, removed } = splitMembers(release);
  const origins = [
    commit && `commit ${shortCommit(commit)}`,
    source && `back to release ${source}`,
    promotedFrom && `promoted from ${promotedFrom}`,
    cause === "secret" && "a new secret value",
    cause === "image_update" && "a newer image",
  ].filter(Boolean);
  const origin = origins.length === 0 ? "" : ` (${origins.join(", ")})`;
  const actions = [
    changed.length > 0 && `changes ${listNames(changed)}`,
    removed.length > 0 && `removes ${removed.join(", ")}`,
  ].filter(Boolean);
  return {
    reason: "ReleaseStarted",
    message: `Release ${number}${origin} ${actions.join(", and ")}.`,
  };
}

function describeEnd({ number, outcome, failedService, members }: Release): Text | undefined {
  switch (outcome) {
    case "active":
      return undefined;
    case "succeeded":
      return { reason: "ReleaseSucceeded", message: `Release ${number} succeeded.` };
    case "superseded": {
      const message = `Another change replaced release ${number} before it had finished.`;
      return { reason: "ReleaseSuperseded", message };
    }
    case "failed": {
      const message = `${failedService} failed, and nothing of release ${number} goes back.`;
      return { reason: "ReleaseFailed", message };
    }
    case "rolled_back": {
      const stayed = members.filter(({ exception }) => exception && exception !== "changed");
      const except = stayed.length === 0 ? "" : `, except for ${listNames(stayed)}`;
      const message = `${failedService} failed, so release ${number} goes back${except}.`;
      return { reason: "ReleaseRolledBack", message };
    }
  }
}

function listNames(members: readonly ReleaseMember[]): string {
  return members.map(({ name }) => name).join(", ");
}
