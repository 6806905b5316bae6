import type { ContainerRuntime } from "../../agent/runtime/index.ts";
import { type Abortable, type Logger, messageOf, nodeId } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { dropClusterKey } from "../../transport/io/pki/cluster-key.ts";
import type { LocalContext, NodeContext } from "../context.ts";
import { markRemoved, removedError } from "./removal.ts";

const cleanupTimeoutMs = 30_000;

/**
 * When this node is removed from the cluster, removes its containers, stops its proxy and exits.
 */
export function exitWhenRemoved(
  context: LocalContext & Pick<NodeContext, "proxy" | "runtime">,
  afterContainers: (options: Abortable) => Promise<void>,
): void {
  const { removedBy, settings, state, proxy, runtime, logger, onFatal, resources } = context;
  const { dataDirectory } = settings;
  // Runs after the agent has stopped, which would otherwise recreate the containers.
  resources.defer(async () => {
    if (removedBy.get() === undefined) return;
    await removeContainers(runtime, logger);
    await proxy.stop();
    await afterContainers({ signal: timeoutSignal(cleanupTimeoutMs) });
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
  resources.defer(onOwnRemoval(context, () => removedBy.set("its own Raft log")));
}

/** Time to respond to the removal request, and for other nodes to learn that it is committed. */
const exitDelayMs = 500;

/**
 * Calls `act` shortly after this node applies its own removal. Returns a function that
 * unsubscribes.
 */
function onOwnRemoval({ self, state, clock, signal }: LocalContext, act: () => void): () => void {
  const isRemovedInState = () => state.get().removedNodes.has(self) && !state.get().nodes.has(self);
  let isWaiting = false;
  const check = () => {
    if (isWaiting || !isRemovedInState()) return;
    isWaiting = true;
    const decide = () => {
      isWaiting = false;
      // A log replay may pass through the removal of an earlier membership.
      if (isRemovedInState()) act();
    };
    clock.sleep(exitDelayMs, { signal }).then(decide, () => undefined);
  };
  check();
  return state.subscribe(check);
}

/** The tasks have been rescheduled, and nothing else would stop these containers. */
async function removeContainers(runtime: ContainerRuntime, logger: Logger): Promise<void> {
  const signal = timeoutSignal(cleanupTimeoutMs);
  try {
    const containers = await runtime.list({ signal });
    logger.warn(
      { containers: containers.length },
      "removing this node's containers; no action is needed",
    );
    // Passing an owner keeps anonymous volumes.
    await Promise.all(
      containers.map(({ id, taskId }) => runtime.remove(id, { volumeOwner: taskId, signal })),
    );
  } catch (error) {
    logger.error(
      { error: messageOf(error) },
      "some containers could not be removed; remove them manually",
    );
  }
}
