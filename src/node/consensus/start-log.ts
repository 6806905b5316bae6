// Opens the node's Raft log and starts Raft on it.

import { nodeId, type ReadableCell } from "../../lib/index.ts";
import {
  createPeerTransport,
  type LogStorage,
  type RaftRunner,
  raftTimings,
  startRaft,
} from "../../raft/index.ts";
import { openFileLogStorage } from "../../raft/io/file-log-storage.ts";
import type { LocalContext, NodeContext } from "../context.ts";
import { noteLogHeld, refuseLostLog } from "./log-presence.ts";

/** Opens the Raft log on disk. Throws if this node had a log and has lost it. */
export async function openLog({ paths, onFatal, resources }: LocalContext): Promise<LogStorage> {
  const storage = resources.use(await openFileLogStorage({ directory: paths.log, onFatal }));
  refuseLostLog(paths.data, storage);
  return storage;
}

export async function startLog(
  context: LocalContext & Pick<NodeContext, "network">,
  storage: LogStorage,
  knownHead: ReadableCell<number>,
): Promise<RaftRunner> {
  const { self, settings, paths, store, state, entered, credentials, network } = context;
  const { clock, random, logger, onFatal, resources } = context;
  const seeds = credentials.seeds.map((seed) => nodeId(seed.nodeId));
  const transport = resources.use(
    createPeerTransport({ network, clock, logger: logger.child({ part: "raft" }) }),
  );
  const raft = await startRaft({
    self,
    storage,
    stateMachine: store,
    transport,
    clock,
    random,
    logger: logger.child({ part: "raft" }),
    timing: raftTimings[settings.timing],
    bootstrap: entered.isFounder,
    feeders: () => {
      const agreed = state.get().nodes;
      return agreed.size > 0 ? [...agreed.keys()] : seeds;
    },
    knownHead,
    onFatal,
  });
  resources.use(raft);
  resources.defer(noteLogHeld(paths.data, raft.status));
  return raft;
}
