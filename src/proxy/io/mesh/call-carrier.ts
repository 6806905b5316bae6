import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { NodeId } from "../../../lib/index.ts";
import type { WindowBudget } from "../../call-window.ts";
import type { CallFailure, Destination, Way } from "../../discovery/index.ts";
import type { Admit, Carrier, Flow, FlowListener } from "../../discovery/io/carrier.ts";
import type { RouteTable } from "../../route-table.ts";
import { windowBudgetBytes } from "../limits.ts";
import { absorbErrors, keepAliveDelayMs } from "../sockets/connect-tcp.ts";
import type { Dialer } from "../upstream/dialer.ts";
import { Answerer } from "./answerer.ts";
import { connectUdp, FlowStream, socketFlow } from "./flows.ts";
import { Link, type Stream } from "./link.ts";
import { Peer } from "./peer.ts";
import type { Placing } from "./place-call.ts";
import { reset, splice } from "./program-socket.ts";
import { SocketStream } from "./socket-stream.ts";
import { TaskConnector } from "./task-connector.ts";

type CallCarrierOptions = {
  readonly dialer: Pick<Dialer, "dialCalls">;
  readonly admit: Admit;
};

/** The mesh transport: carries service connections to local tasks, and over links between nodes. */
export class CallCarrier implements Carrier, Disposable {
  readonly #options: CallCarrierOptions;
  readonly #tasks = new TaskConnector();
  readonly #budget: WindowBudget = { spareBytes: windowBudgetBytes };
  /** Keyed by route, so that open connections stay on the old one when a node's route changes. */
  readonly #peers = new Map<string, Peer>();
  readonly #served = new Map<Link, readonly NodeId[]>();
  /** The close function of each node-local connection. */
  readonly #local = new Set<() => void>();
  #lost: ReadonlySet<NodeId> = new Set();
  #removed: ReadonlySet<NodeId> = new Set();
  #isDisposed = false;

  constructor(options: CallCarrierOptions) {
    this.#options = options;
  }

  async connect(caller: Socket, way: Way, onEnd: () => void): Promise<CallFailure | undefined> {
    const adopt = () => {
      absorbErrors(caller);
      return caller.setKeepAlive(true, keepAliveDelayMs);
    };
    if (way.kind === "node") {
      const budget = this.#budget;
      const answer = await this.#call(
        way,
        (link, id) => new SocketStream(link, id, { socket: adopt(), budget, onEnd }),
      );
      return typeof answer === "string" ? answer : undefined;
    }
    const task = await this.#tasks.connect(way);
    if (task === undefined) return "absent";
    const cut = () => reset(task);
    splice(adopt(), task, () => {
      this.#local.delete(cut);
      onEnd();
    });
    this.#keepLocal(cut);
    return undefined;
  }

  openFlow(way: Way, listener: FlowListener): Promise<Flow | CallFailure> {
    if (way.kind === "local") return this.#openLocalFlow(way, listener);
    return this.#call(way, (link, id) => new FlowStream(link, id, listener));
  }

  /** Serves an inbound link. `nodes` are those that the peer's certificate identifies. */
  serve(socket: TLSSocket, nodes: readonly NodeId[]): void {
    const link: Link = new Link(socket, {
      onOpen: (frame) => answerer.onOpen(frame),
      onClose: () => this.#served.delete(link),
    });
    const answerer = new Answerer(link, {
      admit: (call) => this.#options.admit(call, nodes),
      tasks: this.#tasks,
      budget: this.#budget,
    });
    this.#served.set(link, nodes);
    if (this.#isDisposed) link.cut();
  }

  /**
   * Resets connections to and from nodes that are gone. A lost node's proxy is pinged first, since
   * only its daemon was marked failed, and it may just be slow to start.
   */
  noteNodes(table: Pick<RouteTable, "silentNodes" | "removedNodes">): void {
    const lost = new Set(
      table.silentNodes.filter((each) => each.isLost).map((each) => each.nodeId),
    );
    this.#removed = new Set(table.removedNodes);
    const doubted = lost.difference(this.#lost);
    this.#lost = lost;
    this.#dropPeers((peer) => this.#removed.has(peer.route.nodeId));
    for (const peer of this.#peers.values()) if (doubted.has(peer.route.nodeId)) peer.doubt();
    for (const [link, nodes] of this.#served) {
      if (nodes.some((node) => this.#removed.has(node))) link.cut();
      else if (nodes.some((node) => doubted.has(node))) link.doubt();
    }
  }

  sweep(nowMs: number): void {
    this.#dropPeers((peer) => !peer.sweep(nowMs));
    for (const link of this.#served.keys()) link.sweep(nowMs);
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#dropPeers(() => true);
    for (const link of this.#served.keys()) link.cut();
    for (const cut of this.#local) cut();
  }

  #call<S extends Stream>(
    { node, call }: Extract<Way, { kind: "node" }>,
    join: Placing<S>["join"],
  ): Promise<S | CallFailure> {
    if (this.#isDisposed || this.#removed.has(node.nodeId)) return Promise.resolve("unreachable");
    const key = `${node.nodeId} ${node.host} ${node.port} ${node.proxyPid} ${node.isDetour === true}`;
    const peer = this.#peers.get(key) ?? new Peer(node, () => this.#options.dialer.dialCalls(node));
    this.#peers.set(key, peer);
    return peer.call(call, join);
  }

  async #openLocalFlow(task: Destination, listener: FlowListener): Promise<Flow | CallFailure> {
    const socket = await connectUdp(task);
    if (socket === undefined) return "absent";
    const flow = socketFlow(socket, listener);
    socket.once("close", () => this.#local.delete(flow.close));
    this.#keepLocal(flow.close);
    return flow;
  }

  #keepLocal(cut: () => void): void {
    if (this.#isDisposed) cut();
    else this.#local.add(cut);
  }

  #dropPeers(isOver: (peer: Peer) => boolean): void {
    for (const [key, peer] of this.#peers) {
      if (!isOver(peer)) continue;
      this.#peers.delete(key);
      peer[Symbol.dispose]();
    }
  }
}
