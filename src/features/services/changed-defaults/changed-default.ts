// A default that a release changes for what an older one has deployed.

import type { DeployContext } from "../../../api/client/deploy-context.ts";
import type { NodeView } from "../../../api/contract/index.ts";
import type { ServiceSpec } from "../../../model/spec/index.ts";

/** A cluster before its upgrade, as the CLI reads it. */
export type PreviousCluster = Pick<DeployContext, "client" | "signal"> & {
  readonly nodes: readonly NodeView[];
  /** Those of Compose services and of Kubernetes workloads, which have `template.sandbox`. */
  readonly specs: readonly ServiceSpec[];
};

type Wording = {
  /** The new behavior, as a sentence. */
  readonly change: string;
  /** Continues "To keep the old behavior, ". Absent if nothing keeps it. */
  readonly remedy?: string;
  /** A sentence for the upgrade's list, if that also names some whom the change leaves alone. */
  readonly listCaveat?: string;
};

/** A change that applies without a deploy, at the latest when all nodes are upgraded. */
type ChangeAtUpgrade = {
  readonly when: "upgrade";
  /** Names the services, objects or nodes that it applies to. */
  readonly listAffected: (
    cluster: PreviousCluster,
  ) => readonly string[] | Promise<readonly string[]>;
};

/** A change that applies to a service from its next deploy on. */
type ChangeAtDeploy = {
  readonly when: "deploy";
  /** Names whom it will apply to, if their specs alone do not show that. */
  readonly listAffected?: ChangeAtUpgrade["listAffected"];
  /** Whether a stored spec may still have the old default. */
  readonly hasOldDefault: (spec: ServiceSpec) => boolean;
  /** Whether the spec that replaces it has the new one. Absent if the deploy says so itself. */
  readonly hasNewDefault?: (spec: ServiceSpec) => boolean;
};

export type ChangedDefault = Wording & (ChangeAtUpgrade | ChangeAtDeploy);

export function describeChange({ change, remedy }: Wording): string {
  return remedy === undefined ? change : `${change} To keep the old behavior, ${remedy}.`;
}

export async function readObjects({ client, signal }: PreviousCluster) {
  const { hasObjects } = await client.call("backup", { signal });
  if (!hasObjects) return [];
  const { objects } = await client.call("backupObjects", { body: {}, signal });
  return objects;
}
