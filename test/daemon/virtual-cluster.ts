import { join } from "node:path";
import type { Test } from "tap";
import { MemoryHost, MemoryRuntime } from "../../src/agent/runtime/index.ts";
import { Cell, silentLogger as logger, nodeId, seededRandom } from "../../src/lib/index.ts";
import { apply } from "../../src/model/state/fsm/apply.ts";
import {
  type ClusterState,
  type Command,
  noObservations,
  type Observations,
} from "../../src/model/state/index.ts";
import type { DaemonOptions, NodeContext } from "../../src/node/context.ts";
import { openNode } from "../../src/node/open-node.ts";
import { readSettings } from "../../src/node/settings.ts";
import { startBlobs } from "../../src/node/start-blobs.ts";
import { createMemoryNetwork } from "../../src/transport/index.ts";
import { listHeldKeys } from "../../src/transport/io/pki/cluster-key.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";
import { clusterOf } from "../builders.ts";
import { shortDirectory } from "../e2e/directory.ts";
import { reportEntry } from "../model/state/reports.ts";
import { freePort } from "../proxy/fixtures/harness.ts";

/**
 * Contexts for the real start functions of features, on a virtual clock. Data directories, keys and
 * blob stores are real. One shared state stands in for Raft, and fixed reports for gossip.
 */
export function virtualCluster(t: Test, ...names: readonly string[]) {
  const resources = new AsyncDisposableStack();
  const root = shortDirectory(t);
  t.teardown(() => resources.disposeAsync());
  const signal: AbortSignal = new AbortController().signal;
  const clock = new VirtualClock();
  const hub = createMemoryNetwork();
  const state = new Cell<ClusterState>(clusterOf(...names));
  const reports = new Map(names.map((name) => reportEntry(name, { runtime: "docker" })));
  const observations = new Cell<Observations>({ ...noObservations, reports });
  const status = new Cell({ voters: names.map(nodeId), hasQuorum: true });
  const submit = async (command: Command) => {
    const applied = apply(state.get(), state.get().index + 1, command);
    state.set(applied.state);
    return applied.outcome;
  };

  async function open(name: string): Promise<NodeContext> {
    const self = nodeId(name);
    const flags = { name, dataDir: join(root, name), listen: `127.0.0.1:${await freePort()}` };
    const local = await openNode(
      { settings: readSettings(flags, {}), logger, signal } as DaemonOptions,
      resources,
    );
    const context = {
      ...local,
      self,
      clock,
      state,
      observations,
      submit,
      random: seededRandom(1),
      hasStarted: new Cell(true),
      isSettled: new Cell(true),
      network: hub.join(self),
      raft: { status, barrier: async () => undefined },
      runtime: new MemoryRuntime({
        host: new MemoryHost({ clock }),
        nodeId: self,
        clusterId: "c1",
      }),
      trust: {
        credentials: new Cell(local.credentials),
        activeRoot: () => ({ ...local.credentials, generation: 0 }),
        clusterKeys: new Cell(listHeldKeys(local.membership.clusterKey)),
      },
    } as unknown as NodeContext;
    return { ...context, content: await startBlobs(context) };
  }

  /**
   * Advances virtual time while real disk operations complete. Limited only by the test's timeout.
   */
  async function until(condition: () => boolean): Promise<void> {
    while (!condition() && !resources.disposed) await clock.advance(1_000);
  }

  return { open, until, clock, state, observations, status, submit, signal };
}
