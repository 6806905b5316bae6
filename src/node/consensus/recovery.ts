// Disaster recovery: continues the cluster from a surviving node after the quorum is permanently
// lost.

import type { RecoveryView } from "../../api/contract/index.ts";
import { type Abortable, CodedError, type NodeId } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { toOperableState } from "../../model/state/fsm/choose-rules.ts";
import {
  type Command,
  checkVersionGates,
  encodeCommand,
  neededVolumesOn,
  nodeName,
  noObservations,
  storageLeftOn,
} from "../../model/state/index.ts";
import type { EntryId, RaftRunner } from "../../raft/index.ts";
import type { NodeContext } from "../context.ts";

/** How long other nodes have to report their log positions. */
const positionTimeoutMs = 3_000;
/** How long the surviving node has to become leader and apply the recovery. */
const recoverTimeoutMs = 30_000;

export type RecoveryOptions = Pick<NodeContext, "self" | "state" | "clock"> & {
  readonly raft: Pick<RaftRunner, "status" | "position" | "positions" | "recover">;
  readonly trust?: Pick<NodeContext["trust"], "clusterKeys">;
};

export class QuorumRecovery {
  readonly #options: RecoveryOptions;

  constructor(options: RecoveryOptions) {
    this.#options = options;
  }

  /** Queries every node's log position, and previews a recovery on this node. */
  async view({ signal }: Abortable): Promise<RecoveryView> {
    const { self, raft, state, trust } = this.#options;
    const { nodes, clusterId } = state.get();
    const others = [...nodes.keys()].filter((node) => node !== self);
    const timeout = timeoutSignal(positionTimeoutMs, signal);
    const positions = new Map(await raft.positions(others, { signal: timeout }));
    signal.throwIfAborted();
    positions.set(self, raft.position());
    const { voters, commitIndex } = raft.status.get();
    const unreachable = [...nodes.keys()].filter((node) => !positions.has(node));
    const operable = toOperableState(state.get());
    return {
      clusterId,
      commitIndex,
      nodes: [...nodes.values()].map(({ id, name }) => ({
        id,
        name,
        isSelf: id === self,
        isVoter: voters.includes(id),
        position: positions.get(id) ?? null,
      })),
      volumes: neededVolumesOn(operable, unreachable),
      storage: storageLeftOn(operable, unreachable),
      ...(trust && { hasClusterKey: trust.clusterKeys.get().length > 0 }),
      refusal: this.#findBlocker(positions) ?? null,
    };
  }

  /**
   * Removes the lost nodes, which must be exactly those that do not respond.
   * @throws CodedError `conflict` if recovery is not possible here, or the preview is out of date.
   */
  async recover(
    lost: readonly string[],
    { signal }: Abortable,
  ): Promise<{ readonly index: number }> {
    const { raft, self, state } = this.#options;
    const { nodes, refusal } = await this.view({ signal });
    if (refusal !== null) throw new CodedError("conflict", refusal);
    const unreachable = nodes
      .filter(({ position }) => position === null)
      .map(({ id }) => id as NodeId);
    if (new Set(lost).symmetricDifference(new Set(unreachable)).size > 0) {
      const text =
        "The set of responding nodes has changed since you confirmed. Run it again: skein recover";
      throw new CodedError("conflict", text);
    }
    const learners = nodes
      .map(({ id }) => id as NodeId)
      .filter((id) => id !== self && !unreachable.includes(id));
    const command: Command = { kind: "recover", lost: unreachable };
    // This is the only command that does not pass through `submit`, which needs a leader.
    const tooOld = checkVersionGates(command, { state: state.get(), observations: noObservations });
    if (tooOld !== undefined) throw new CodedError("conflict", tooOld);
    const timeout = timeoutSignal(recoverTimeoutMs, signal);
    const request = { learners, data: encodeCommand(command, this.#options.clock.now()) };
    return { index: await raft.recover(request, { signal: timeout }) };
  }

  /** Returns why this node cannot recover the cluster, or undefined if it can. */
  #findBlocker(positions: ReadonlyMap<NodeId, EntryId>): string | undefined {
    const { raft, self, state } = this.#options;
    const { leader, voters, votersOutgoing } = raft.status.get();
    const name = (node: NodeId) => nodeName(state.get(), node);
    if (leader !== undefined) {
      return `The cluster has a leader (${name(leader)}). There is nothing to recover.`;
    }
    const responding = voters.filter((node) => positions.has(node));
    // During joint consensus, the outgoing voters need a majority too.
    const hasQuorum = [voters, votersOutgoing]
      .filter(({ length }) => length > 0)
      .every((set) => set.filter((node) => positions.has(node)).length > set.length / 2);
    if (hasQuorum) {
      return `${responding.length} of ${voters.length} voters respond, which is a quorum. They will elect a leader within seconds.`;
    }
    if (state.get().clusterId === "") {
      return "This node has never received the cluster's state, so it cannot recover it. Recover on a different node.";
    }
    const own = raft.position();
    const best = [...positions].reduce((a, b) => (isAhead(b[1], a[1]) ? b : a), [self, own]);
    if (!isAhead(best[1], own)) return undefined;
    return `${name(best[0])} has a more recent Raft log than this node. Recover there, so that less is lost: \`skein --context local recover\`, on ${name(best[0])}`;
  }
}

/** Whether `left` is more up to date than `right` (Raft paper, section 5.4.1). */
function isAhead(left: EntryId, right: EntryId): boolean {
  return left.term > right.term || (left.term === right.term && left.index > right.index);
}
