// Helpers for the service handlers: lookups and dry runs against the cluster state.

import type { Change } from "../../api/contract/common/changes.ts";
import { ApiError } from "../../api/contract/problem.ts";
import { acceptedIndex } from "../../api/server/commit.ts";
import { withRevision } from "../../api/views/changes.ts";
import type { ClusterFacts } from "../../api/views/service-views.ts";
import type { ServiceKey } from "../../lib/index.ts";
import {
  type ClusterState,
  type Command,
  placeholderValueCommands,
  preview,
  type Service,
} from "../../model/state/index.ts";
import { releasesOf } from "../../model/state/releases/release.ts";

/** @throws ApiError `not_found` */
export function requireService({ state }: ClusterFacts, key: ServiceKey): Service {
  const service = state.services.get(key);
  if (service === undefined) {
    throw new ApiError("not_found", `Service ${key} not found. See: skein ls`);
  }
  return service;
}

/** Adds the revisions created at `index`, so that a client follows its own rollout and no later one. */
export function withRevisions(
  { state: { services } }: ClusterFacts,
  index: number,
  ...changes: readonly Change[]
): Change[] {
  return changes.map((each) => withRevision(each, { services, index }));
}

/** The number of the release that the entry at `index` began in a namespace. */
export function findReleaseNumber({ state }: ClusterFacts, namespace: string, index: number) {
  return releasesOf(state, namespace).findLast((release) => release.index === index)?.number;
}

/** Adds the secrets and configs that a dry run of `command` has not stored. */
export function withPlaceholderSecrets(current: ClusterState, command: Command): ClusterState {
  const values =
    command.kind === "put_services" ? placeholderValueCommands(current, command.specs) : [];
  return values.reduce((state, value) => preview(state, value).state, current);
}

/** Applies a command to a copy of the state. @throws ApiError if it would be rejected. */
export function checkCommand(current: ClusterState, command: Command): void {
  const state = withPlaceholderSecrets(current, command);
  acceptedIndex(preview(state, command).outcome);
}
