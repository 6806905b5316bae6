// Describes a node's copies of pooled volumes, which the cluster loses if the node is removed.

import { type NodeId, pluralize } from "../../lib/index.ts";
import { type ClusterState, memberStatus, type Observations } from "../../model/state/index.ts";
import { isPrimaryLost } from "../../model/state/replication/failover-rules.ts";
import { groupsOf } from "../../model/state/replication/groups.ts";
import { poolStatusOf } from "../../model/state/replication/standby-rules.ts";
import type { VolumeGroup } from "../../model/state/replication/volume-group.ts";

type Facts = { readonly state: ClusterState; readonly observations: Observations };

type NodeCopy = {
  readonly kind: "primary" | "only" | "former_primary" | "last_standby" | "standby" | "diverged";
  readonly volume: string;
  readonly text: string;
};

export function copiesField(facts: Facts, node: NodeId): { copies?: string[] } {
  const copies = listNodeCopies(facts, node).map(({ text }) => text);
  return copies.length === 0 ? {} : { copies };
}

export function listNodeCopies(facts: Facts, node: NodeId): readonly NodeCopy[] {
  return [...groupsOf(facts.state).values()].flatMap((group) => {
    const [volume] = group.volumes;
    if (volume === undefined) return [];
    const diverged = poolStatusOf(facts.observations, group, node)?.diverged ?? 0;
    const nouns = {
      primary: "the primary copy",
      only: "the only copy",
      last_standby: "what may be the last copy",
      former_primary: "the last writes before the failover",
      standby: "a standby copy",
      diverged: pluralize(diverged, "diverged snapshot"),
    };
    const kinds = [classifyCopy(facts, group, node), diverged > 0 && "diverged"] as const;
    return kinds.flatMap((kind) =>
      kind ? { kind, volume, text: `${nouns[kind]} of ${group.volumes.join(", ")}` } : [],
    );
  });
}

function classifyCopy({ state, observations }: Facts, group: VolumeGroup, node: NodeId) {
  const { primary, standbys } = group;
  const isUp = (id: NodeId) => state.nodes.has(id) && memberStatus(observations, id) === "alive";
  const others = standbys.filter(
    (id) => id !== node && poolStatusOf(observations, group, id)?.newest,
  );
  if (node === primary) return others.length > 0 ? "primary" : "only";
  // Its last report is that of a primary, so it has not set its diverged data aside yet.
  if (!isUp(node) && poolStatusOf(observations, group, node)?.standbys) return "former_primary";
  if (!standbys.includes(node)) return undefined;
  const hasPrimary = isUp(primary) && !isPrimaryLost(state, group);
  return hasPrimary || others.some(isUp) ? "standby" : "last_standby";
}
