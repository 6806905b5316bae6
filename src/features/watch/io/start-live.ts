import type { WatchHandlers } from "../../../api/contract/contract.ts";
import type { ReadableCell } from "../../../lib/index.ts";
import { systemClock as clock, systemRandom as random } from "../../../lib/io/system.ts";
import type { LogStatusCell, Observations } from "../../../model/state/index.ts";
import type { Base } from "../../../node/base.ts";
import type { ApiBackend } from "../../services/handlers.ts";
import type { Live } from "../index.ts";

/** Answers what needs a person, and the watch. Their code is loaded when somebody first asks. */
export function startLive(
  { store, logger }: Base,
  parts: {
    readonly backend: () => ApiBackend;
    readonly observations: ReadableCell<Observations>;
    readonly log: LogStatusCell;
    /** What a person has to look at on this machine. */
    readonly warnings: () => readonly string[];
    readonly starting: AsyncDisposableStack;
  },
): { readonly handlers: WatchHandlers; readonly attention: ApiBackend["attention"] } {
  const { observations, log, warnings, starting } = parts;
  const startedAtMs = clock.now();
  let leaderlessSinceMs: number | undefined;
  const noteLeader = () => {
    leaderlessSinceMs = log.get().hasQuorum ? undefined : (leaderlessSinceMs ?? clock.now());
  };
  noteLeader();
  starting.defer(log.subscribe(noteLeader));
  const ending = new AbortController();
  starting.defer(() => ending.abort());

  let loading: Promise<Live> | undefined;
  const load = async () => {
    const { Live } = await import("../index.ts");
    return new Live({
      backend: parts.backend(),
      cells: [store.state, observations, log],
      own: () => ({ warnings: warnings(), startedAtMs, leaderlessSinceMs }),
      clock,
      random,
      logger: logger.child({ part: "live" }),
      signal: ending.signal,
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
