import type { ContainerRuntime } from "../../agent/runtime/index.ts";
import { type Logger, messageOf, nodeId } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { dropClusterKey } from "../../transport/io/pki/cluster-key.ts";
import type { LocalContext, NodeContext } from "../context.ts";
import { markRemoved, removedError } from "./removal.ts";

const stopMs = 30_000;

/** The cluster goes on without this node: it clears up after itself and ends. */
export function endWhenRemoved(
  context: LocalContext & Pick<NodeContext, "proxy" | "runtime">,
): void {
  const { removedBy, settings, state, proxy, runtime, logger, onFatal, resources } = context;
  const { dataDirectory } = settings;
  // After the agent has stopped, which would start again what is removed.
  resources.defer(async () => {
    if (removedBy.get() === undefined) return;
    await removeContainers(runtime, logger);
    await proxy.stop();
  });
  const end = () => {
    const by = removedBy.get();
    if (by === undefined) return;
    const name = state.get().nodes.get(nodeId(by))?.name ?? by;
    markRemoved(dataDirectory, name);
    dropClusterKey(dataDirectory);
    onFatal(removedError(dataDirectory, name));
  };
  resources.defer(removedBy.subscribe(end));
  end();
  resources.defer(onOwnRemoval(context, () => removedBy.set("its own copy of what was agreed")));
}

/** For the answer to whoever had it removed, and for the others to hear that it is agreed. */
const farewellMs = 500;

/** Calls `act` soon after this node has seen its own removal in the log. Returns the undo. */
function onOwnRemoval({ self, state, clock, signal }: LocalContext, act: () => void): () => void {
  const isGone = () => state.get().removedNodes.has(self) && !state.get().nodes.has(self);
  let isWaiting = false;
  const look = () => {
    if (isWaiting || !isGone()) return;
    isWaiting = true;
    const decide = () => {
      isWaiting = false;
      // A log that is read from its beginning may tell of an earlier membership.
      if (isGone()) act();
    };
    clock.sleep(farewellMs, { signal }).then(decide, () => undefined);
  };
  look();
  return state.subscribe(look);
}

/** The cluster runs these tasks elsewhere by now, and nobody would ever stop them here. */
async function removeContainers(runtime: ContainerRuntime, logger: Logger): Promise<void> {
  const signal = timeoutSignal(stopMs);
  try {
    const containers = await runtime.list({ signal });
    logger.warn({ containers: containers.length }, "removing this node's containers");
    await Promise.all(containers.map(({ id }) => runtime.remove(id, { signal })));
  } catch (error) {
    logger.error({ error: messageOf(error) }, "some containers could not be removed");
  }
}
