import { formatIsoTime } from "../../lib/format-time.ts";
import { serviceKey } from "../../lib/index.ts";
import { describeUndo } from "../../model/state/databases/format-restore.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { listRestorable } from "../../model/state/releases/plan-rollback.ts";
import { releasesOf } from "../../model/state/releases/release.ts";
import type { Release } from "../../model/state/releases/release-record.ts";
import type { ReleaseView } from "../contract/workloads/releases.ts";
import { toActorView } from "./actor-view.ts";

export function releaseViews(state: ClusterState, namespace: string): ReleaseView[] {
  const restorable = listRestorable(state, namespace);
  return releasesOf(state, namespace)
    .map((release) => ({
      ...releaseView(state, namespace, release),
      isRestorable: restorable.includes(release.number),
    }))
    .reverse();
}

function releaseView(state: ClusterState, namespace: string, release: Release) {
  const { number, index, atMs, endedAtMs, cause, source, promotedFrom, by, commit } = release;
  const { outcome, failedService, members, removed = [] } = release;
  return {
    number,
    index,
    createdAt: formatIsoTime(atMs),
    endedAt: endedAtMs === undefined ? undefined : formatIsoTime(endedAtMs),
    cause,
    source,
    promotedFrom,
    by: by && withoutAddress(toActorView(by)),
    commit,
    outcome,
    failedService,
    services: members.map(({ name, revision, previous, isDone, isStopped, exception }) => {
      const service = state.services.get(serviceKey(namespace, name));
      const image = service?.templates.get(revision)?.image ?? "";
      const stays = exception === "database" && service?.revision === revision;
      const remedy = stays ? describeUndo(state, service) : undefined;
      return {
        name,
        revision,
        previous,
        image,
        isDone: isDone === true,
        isStopped,
        exception,
        remedy,
      };
    }),
    removed: [...removed],
  };
}

/** Viewers read releases, and only the audit log shows where a request came from. */
function withoutAddress({ from: _from, ...actor }: ReturnType<typeof toActorView>) {
  return actor;
}
