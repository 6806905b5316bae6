import t, { type Test } from "tap";
import { MemoryRuntime } from "../../../src/agent/runtime/index.ts";
import { Cell, nodeId, silentLogger } from "../../../src/lib/index.ts";
import { exitWhenRemoved } from "../../../src/node/identity/removal-watch.ts";
import { AgentHarness } from "../../agent/harness.ts";
import { applyAll } from "../../builders.ts";

const self = nodeId("n1");

/** Records for each removal whether it has an owner. Without one, Docker deletes anonymous volumes. */
function watchRemovals({ host }: AgentHarness) {
  const keepsVolumes: boolean[] = [];
  const runtime = new MemoryRuntime({ host, nodeId: self, clusterId: "c1" });
  const remove = runtime.remove.bind(runtime);
  runtime.remove = (id, options) => {
    keepsVolumes.push(options.volumeOwner !== undefined);
    return remove(id, options);
  };
  return { runtime, keepsVolumes };
}

async function exitAsRemoved(t: Test, { state, clock }: AgentHarness, runtime: MemoryRuntime) {
  await using resources = new AsyncDisposableStack();
  const context = {
    ...{ self, state, clock, runtime, resources, logger: silentLogger },
    removedBy: new Cell("n2"),
    settings: { dataDirectory: t.testdir() },
    proxy: { stop: async () => undefined },
    onFatal: () => undefined,
  } as unknown as Parameters<typeof exitWhenRemoved>[0];
  exitWhenRemoved(context, async () => undefined);
}

t.test("a removed node keeps the anonymous volumes of its containers at its exit", async (t) => {
  await using harness = new AgentHarness();
  await (await harness.start())[Symbol.asyncDispose]();
  const { runtime, keepsVolumes } = watchRemovals(harness);
  await exitAsRemoved(t, harness, runtime);
  t.strictSame(keepsVolumes, [true]);
});

t.test("so does its agent, which sees the tasks disappear before the exit", async (t) => {
  await using harness = new AgentHarness();
  const { runtime, keepsVolumes } = watchRemovals(harness);
  await harness.start({ runtime });
  const { state, clock } = harness;
  state.set(applyAll([{ kind: "remove_node", nodeId: self }], state.get()));
  await clock.advance(400);
  t.strictSame(keepsVolumes, [true]);
});
