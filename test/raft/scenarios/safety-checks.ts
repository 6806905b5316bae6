import type { NodeId } from "../../../src/lib/index.ts";
import type { Entry, MemberProgress } from "../../../src/raft/index.ts";
import { formatEntry } from "./trace.ts";

/** Invariants that every scenario must satisfy, regardless of its expected trace. */
export class SafetyChecks {
  readonly #leaders = new Map<number, NodeId>();
  readonly #committed = new Map<number, string>();

  /** §5.2: at most one leader in a term. */
  checkLeader(node: NodeId, term: number): void {
    const other = this.#leaders.get(term);
    if (other !== undefined && other !== node) {
      throw new Error(`nodes ${other} and ${node} both lead term ${term}`);
    }
    this.#leaders.set(term, node);
  }

  /** §5.4.3: all apply the same entry at an index. */
  checkApplied(entry: Entry): void {
    const shown = formatEntry(entry);
    const other = this.#committed.get(entry.index);
    if (other !== undefined && other !== shown) {
      throw new Error(`both ${other} and ${shown} are applied at index ${entry.index}`);
    }
    this.#committed.set(entry.index, shown);
  }

  /** The next index is always above the match index. */
  checkProgress(members: readonly MemberProgress[]): void {
    for (const { node, matchIndex, nextIndex } of members) {
      if (nextIndex <= matchIndex)
        throw new Error(`next index ${nextIndex} of node ${node} is not above its match index`);
    }
  }
}
