// The changed default of a LoadBalancer with a private address. It is not in the table, because
// only the object's document shows that address, and the table's feature cannot read documents.

import type { IService } from "kubernetes-models/v1/Service";
import { decodeCached } from "../../features/kubernetes/io/body-codec.ts";
import {
  areAllPrivate,
  listRequestedAddresses,
} from "../../features/kubernetes/routes/private-addresses.ts";
import { isConfirmedPublic } from "../../features/kubernetes/routes/public-annotation.ts";
import type {
  ChangedDefault,
  PreviousCluster,
} from "../../features/services/changed-defaults/changed-default.ts";
import { readState } from "../../features/services/changed-defaults/ports.ts";
import { allowedSourcesOf } from "../../model/state/frontends/frontend.ts";
import { describeObject, recordsOf } from "../../model/state/objects/stored-object.ts";

export const privateBalancerDefault: ChangedDefault = {
  when: "deploy",
  change: "A LoadBalancer that asks for a private address answers only private networks.",
  remedy: 'annotate it with `skein.internal/public: "true"`',
  listAffected: listPrivateBalancers,
  hasOldDefault: () => false,
};

async function listPrivateBalancers(cluster: PreviousCluster): Promise<readonly string[]> {
  const state = await readState(cluster);
  const names: string[] = [];
  for (const frontend of recordsOf(state, "frontend").values()) {
    const service = decodeCached<IService>(frontend);
    if (allowedSourcesOf(state, frontend) !== undefined || isConfirmedPublic(service)) continue;
    if (areAllPrivate(listRequestedAddresses(service))) names.push(describeObject(frontend));
  }
  return names;
}
