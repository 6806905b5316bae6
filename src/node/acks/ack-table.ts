// Keeps each node's latest ack on the leader, and merges it into that node's gossiped report.

import { Cell, type NodeId, type ReadableCell } from "../../lib/index.ts";
import { diffMaps, editMap } from "../../lib/persistent-map.ts";
import { type Observations, sameValue } from "../../model/state/index.ts";
import type { NodeContext } from "../context.ts";
import { type Ack, applyAck } from "./ack.ts";

type AckTableOptions = Pick<NodeContext, "state" | "isLeader"> & {
  readonly gossiped: ReadableCell<Observations>;
};

export class AckTable implements Disposable {
  readonly #options: AckTableOptions;
  readonly #observations: Cell<Observations>;
  readonly #acks = new Map<NodeId, Ack>();
  readonly #subscriptions = new DisposableStack();
  #gossipedReports: Observations["reports"];

  constructor(options: AckTableOptions) {
    const { gossiped, isLeader } = options;
    this.#options = options;
    this.#observations = new Cell(gossiped.get());
    this.#gossipedReports = gossiped.get().reports;
    this.#subscriptions.defer(gossiped.subscribe(() => this.#onGossip()));
    this.#subscriptions.defer(
      isLeader.subscribe(() => {
        this.#acks.clear();
        this.#onGossip();
      }),
    );
  }

  /** The gossiped observations themselves, unless this node leads. */
  get observations(): ReadableCell<Observations> {
    return this.#observations;
  }

  add(acks: readonly Ack[]): void {
    const { nodes } = this.#options.state.get();
    for (const ack of acks) {
      const known = this.#acks.get(ack.node);
      // A relay may still deliver an ack that its sender has given up and replaced.
      const isStale = known?.session === ack.session && known.sequence > ack.sequence;
      if (nodes.has(ack.node) && !isStale) this.#acks.set(ack.node, { ...known, ...ack });
    }
    this.#merge(acks.map(({ node }) => node));
  }

  [Symbol.dispose](): void {
    this.#subscriptions.dispose();
  }

  #onGossip(): void {
    const [before, gossiped] = [this.#gossipedReports, this.#options.gossiped.get()];
    this.#gossipedReports = gossiped.reports;
    if (this.#acks.size === 0) this.#observations.set(gossiped);
    else this.#merge(diffMaps(before, gossiped.reports).map(({ key }) => key));
  }

  #merge(changed: readonly NodeId[]): void {
    const { members, reports: gossiped } = this.#options.gossiped.get();
    const { nodes } = this.#options.state.get();
    const before = this.#observations.get();
    const draft = editMap(before.reports);
    for (const node of changed) {
      if (!nodes.has(node)) this.#acks.delete(node);
      const [report, ack] = [gossiped.get(node), this.#acks.get(node)];
      const merged = report && ack ? applyAck(report, ack) : report;
      if (merged === undefined) draft.delete(node);
      else if (!sameValue(merged, draft.get(node))) draft.set(node, merged);
    }
    const reports = draft.finish();
    if (members !== before.members || differsBeyondLogIndex(before.reports, reports))
      this.#observations.set({ members, reports });
    else if (reports !== before.reports) this.#observations.setQuietly({ members, reports });
  }
}

/** Renewals advance only a node's log index, which its readers poll. They must wake no planner. */
function differsBeyondLogIndex(
  left: Observations["reports"],
  right: Observations["reports"],
): boolean {
  return diffMaps(left, right).some(
    ({ before, after }) => !sameValue({ ...before, logIndex: 0 }, { ...after, logIndex: 0 }),
  );
}
