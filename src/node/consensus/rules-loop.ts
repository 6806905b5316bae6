import {
  type Clock,
  type Logger,
  messageOf,
  type ReadableCell,
  runReconcileLoop,
  Wakeup,
} from "../../lib/index.ts";
import {
  type ClusterState,
  type Command,
  knownRules,
  membersWithout,
  type Observations,
  type Outcome,
  rulesOf,
} from "../../model/state/index.ts";

type RulesLoopOptions = {
  readonly isLeader: ReadableCell<boolean>;
  readonly state: ReadableCell<ClusterState>;
  readonly observations: ReadableCell<Observations>;
  readonly submit: (
    command: Command,
    options: { readonly signal: AbortSignal },
  ) => Promise<Outcome>;
  /** For a cluster that has had no addresses so far. */
  readonly addressRange?: string | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** Nobody waits for it: an upgrade of all machines takes minutes. */
const resyncMs = 2_000;

/**
 * While this node leads: lets the cluster go by the newest rules as soon as every member knows
 * them. Ends by itself once it does, as nearly always.
 */
export function startRulesLoop(options: RulesLoopOptions): AsyncDisposable {
  const { isLeader, state, observations, submit, addressRange, clock, logger } = options;
  const stopping = new AbortController();
  const stop = state.subscribe(endWhenDone);

  function endWhenDone(): void {
    if (rulesOf(state.get()) >= knownRules) stopping.abort();
  }

  async function look({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const facts = { state: state.get(), observations: observations.get() };
    if (!isLeader.get() || membersWithout(knownRules, facts).length > 0) return;
    const range = addressRange === undefined ? {} : { addressRange };
    const outcome = await submit({ kind: "raise_rules", rules: knownRules, ...range }, { signal });
    logger.info({ rules: knownRules, outcome: outcome.kind }, "all machines are upgraded");
  }

  endWhenDone();
  const done = runReconcileLoop(
    new Wakeup(),
    {
      reconcile: look,
      onError: (error, retryInMs) =>
        logger.warn({ error: messageOf(error), retryInMs }, "new rules not agreed"),
      clock,
      resyncMs,
      retryMaxMs: 5_000,
    },
    stopping.signal,
  );
  return {
    [Symbol.asyncDispose]: async () => {
      stop();
      stopping.abort();
      await done;
    },
  };
}
