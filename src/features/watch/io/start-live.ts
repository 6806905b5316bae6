import type { WatchHandlers } from "../../../api/contract/contract.ts";
import { abortOnDispose } from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { ApiBackend } from "../../services/handlers.ts";
import type { Live } from "../index.ts";

/** Answers what needs a person, and the watch. Their code is loaded when somebody first asks. */
export function startLive(
  { state, observations, raft, clock, random, logger, resources }: NodeContext,
  parts: {
    readonly backend: () => ApiBackend;
    /** What a person has to look at on this machine. */
    readonly warnings: () => readonly string[];
  },
): { readonly handlers: WatchHandlers; readonly attention: ApiBackend["attention"] } {
  const log = raft.status;
  const startedAtMs = clock.now();
  let leaderlessSinceMs: number | undefined;
  const noteLeader = () => {
    leaderlessSinceMs = log.get().hasQuorum ? undefined : (leaderlessSinceMs ?? clock.now());
  };
  noteLeader();
  resources.defer(log.subscribe(noteLeader));
  const signal = abortOnDispose(resources);

  let loading: Promise<Live> | undefined;
  const load = async () => {
    const { Live } = await import("../index.ts");
    return new Live({
      backend: parts.backend(),
      cells: [state, observations, log],
      own: () => ({ warnings: parts.warnings(), startedAtMs, leaderlessSinceMs }),
      clock,
      random,
      logger: logger.child({ part: "live" }),
      signal,
    });
  };
  const live = () => {
    loading ??= load();
    return loading;
  };
  return {
    attention: async (asking) => (await live()).listAttention({ ...asking, query: {} }),
    handlers: {
      listAttention: async (request) => (await live()).listAttention(request),
      async *watch(request) {
        yield* (await live()).watch(request);
      },
    },
  };
}
