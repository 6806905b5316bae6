// What the steps of one sync of a chart share.

import type { ObjectClient } from "../../../../features/kubernetes/client/object-client.ts";
import type { KubernetesDeps } from "../../../../features/kubernetes/io/deps.ts";
import type { KubeObject } from "../../../../features/kubernetes/object.ts";
import type { Caller } from "../../../../features/kubernetes/resource.ts";
import type { Rendered, RenderedChart } from "../../render/rendered.ts";
import type { ApplyRequest, SyncRequest, SyncResult } from "../../sync/sync-request.ts";
import type { ReleaseName } from "../revisions.ts";
import type { ReleaseStore } from "./release-store.ts";

export type ChartSync = {
  readonly request: Omit<SyncRequest, "rendered">;
  readonly chart: Extract<Rendered, RenderedChart>;
  readonly kubernetes: KubernetesDeps;
  /** The source. */
  readonly caller: Caller;
  /** Applies and prunes objects, as for any other format. */
  readonly applyObjects: (request: ApplyRequest) => Promise<SyncResult>;
};

export type ReleaseSync = ChartSync & {
  readonly name: ReleaseName;
  readonly api: ObjectClient;
  readonly store: ReleaseStore;
  readonly warn: (text: string) => void;
};

export async function findLiveObject({ api, name }: ReleaseSync, object: KubeObject) {
  const { path } = await api.locate(object, object.metadata?.namespace || name.namespace);
  return await api.find(path);
}
