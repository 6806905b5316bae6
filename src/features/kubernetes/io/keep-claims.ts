// Keeps the claims of workloads that are removed as services, as by `skein rm` or the dashboard.

import { ApiError } from "../../../api/contract/problem.ts";
import type { CallerContext } from "../../../api/server/handler.ts";
import { diffMaps } from "../../../lib/persistent-map.ts";
import { dataKinds } from "../../../model/state/automation/source-fingerprints.ts";
import { type ClusterState, preview } from "../../../model/state/index.ts";
import {
  describeObject,
  findObject,
  hasRecord,
  noObjects,
  type ObjectName,
  type StoredObject,
} from "../../../model/state/objects/stored-object.ts";
import { ObjectClient } from "../client/object-client.ts";
import { retainClaims } from "../client/retain-claims.ts";
import type { KubernetesDeps } from "./deps.ts";
import { openLocalTransport } from "./local-transport.ts";

/** @throws ApiError if removing the workload would still delete data. */
export async function keepClaims(
  deps: KubernetesDeps,
  workload: ObjectName,
  { author, from, signal }: CallerContext,
): Promise<void> {
  const find = () => findObject(deps.state.get(), workload);
  const stored = find();
  if (stored === undefined) return;
  const refusal = `Cannot remove ${describeObject(stored)} and keep its claims`;
  if (hasRecord(stored, "claim-set") && stored.record.deletesWithService) {
    // The route has authorized the caller, and the state machine admits the write by its author.
    const caller = { author, from, signal, grant: { role: "admin" } } as const;
    using transport = openLocalTransport(deps, caller, { isDryRun: false });
    const api = new ObjectClient(transport, signal);
    const { kind, name, namespace } = stored;
    const set = await api.locate({ apiVersion: "apps/v1", kind, metadata: { name } }, namespace);
    await retainClaims(api, set).catch((error: unknown) => {
      if (!(error instanceof ApiError)) throw error;
      const message = `${refusal}: its retention policy deletes them, and cannot be changed. ${error.message}`;
      throw new ApiError(error.code, message);
    });
  }
  const current = find();
  if (current && wouldDeleteData(deps.state.get(), current))
    throw new ApiError(
      "conflict",
      `${refusal}: it owns a claim or volume. Remove that owner reference, or delete both with kubectl.`,
    );
}

export function wouldDeleteData(state: ClusterState, object: StoredObject): boolean {
  const command = { kind: "delete_object", object, basedOn: object.version, nowMs: 0 } as const;
  const { objects = noObjects } = preview(state, command).state;
  return [...diffMaps(state.objects ?? noObjects, objects)].some(
    ({ before, after }) =>
      before &&
      dataKinds.includes(before.kind) &&
      before.deletedAtMs === undefined &&
      (after === undefined || after.deletedAtMs !== undefined),
  );
}
