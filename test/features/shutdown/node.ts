import { startShutdownEndLoop } from "../../../src/features/shutdown/end-loop.ts";
import { ShutdownRunner } from "../../../src/features/shutdown/shutdown-runner.ts";
import { Cell, nodeId, silentLogger } from "../../../src/lib/index.ts";
import type { ClusterState, Command, Observations } from "../../../src/model/state/index.ts";
import { HostShutdown } from "../../../src/node/shutdown/host-shutdown.ts";
import type { RaftStatus } from "../../../src/raft/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import type { FakeCluster } from "../../scheduler/fake-cluster.ts";

/** The shutdown feature of the leader n1, on the real scheduler and in virtual time. */
export class ShuttingNode implements AsyncDisposable {
  readonly self = nodeId("n1");
  readonly shutdown = new HostShutdown();
  readonly runner: ShutdownRunner;
  readonly raftStatus: Cell<RaftStatus>;
  /** Requests never end, and containers never exit. */
  isStuck = false;
  readonly #cluster: FakeCluster;
  readonly #clock: VirtualClock;
  readonly #state: Cell<ClusterState>;
  readonly #observations: Cell<Observations>;
  readonly #endLoop: AsyncDisposable;

  constructor(cluster: FakeCluster) {
    const { self, shutdown } = this;
    const voters: RaftStatus["voters"] = [...cluster.state.nodes.keys()];
    const status = new Cell({ leader: self, voters, hasQuorum: true } as RaftStatus);
    this.raftStatus = status;
    this.#cluster = cluster;
    this.#clock = new VirtualClock(cluster.now);
    this.#state = new Cell(cluster.state);
    this.#observations = new Cell(cluster.observations);
    const deps = {
      self,
      shutdown,
      state: this.#state,
      observations: this.#observations,
      clock: this.#clock,
      logger: silentLogger,
      submit: async (command: Command) => {
        if (!status.get().hasQuorum) throw new Error("no quorum");
        cluster.submit(command);
        this.#state.set(cluster.state);
        return { kind: "accepted", index: cluster.state.index } as const;
      },
    };
    const transferLeadership = async () => {
      status.set({ ...status.get(), leader: voters.find((id) => id !== self) });
      return status.get().leader;
    };
    this.runner = new ShutdownRunner({
      ...deps,
      raft: { status, transferLeadership },
      tasks: { areInUse: async () => this.isStuck, areStopped: () => !this.isStuck },
      isHostStopping: async () => false,
    });
    this.#endLoop = startShutdownEndLoop({
      ...deps,
      isLeader: new Cell(true),
      isReady: new Cell(true),
    });
  }

  get record() {
    return this.#cluster.state.nodes.get(this.self);
  }

  async run(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second += 1) {
      this.#cluster.run(1_000, undefined, 1_000);
      this.#state.set(this.#cluster.state);
      this.#observations.set(this.#cluster.observations);
      await this.#clock.advance(1_000);
    }
  }

  /** Returns the virtual seconds until the host may go down. */
  async prepare(): Promise<number> {
    let isDone = false;
    void this.runner.prepare().then(() => {
      isDone = true;
    });
    let seconds = 0;
    for (; !isDone; seconds += 1) await this.run(1);
    return seconds;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.runner[Symbol.dispose]();
    await this.#endLoop[Symbol.asyncDispose]();
  }
}
