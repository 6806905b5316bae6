import type { NodeId } from "../../lib/index.ts";
import { sameValue } from "../../model/state/index.ts";
import {
  buildNodeInfo,
  type NodeIndex,
  type NodeInfo,
  type SchedulerViewInput,
  sortNodes,
} from "../scheduler-view.ts";

/** Keeps every node's `NodeInfo` from pass to pass. */
export class NodeTable implements NodeIndex {
  readonly byId = new Map<NodeId, NodeInfo>();
  #inOrder: readonly NodeInfo[] | undefined;

  get inOrder(): readonly NodeInfo[] {
    this.#inOrder ??= sortNodes(this.byId);
    return this.#inOrder;
  }

  /** Rebuilds one node's entry, and returns whether it differs. */
  refresh(id: NodeId, input: SchedulerViewInput): boolean {
    const node = input.state.nodes.get(id);
    const info = node && buildNodeInfo(node, input);
    if (sameValue(info, this.byId.get(id))) return false;
    if (info === undefined) this.byId.delete(id);
    else this.byId.set(id, info);
    this.#inOrder = undefined;
    return true;
  }
}
