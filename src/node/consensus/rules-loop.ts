import { type Abortable, startController } from "../../lib/index.ts";
import { knownRules, membersWithout, rulesOf } from "../../model/state/index.ts";
import type { NodeContext } from "../context.ts";

type RulesLoopOptions = Pick<
  NodeContext,
  "state" | "observations" | "submit" | "clock" | "logger" | "isLeader"
> & {
  /** For a cluster that has had no addresses so far. */
  readonly addressRange?: string | undefined;
};

/** Nobody waits for it: an upgrade of all machines takes minutes. */
const pollMs = 2_000;

/**
 * While this node leads: lets the cluster go by the newest rules as soon as every member knows
 * them. After that, which is nearly always, it has no timer.
 */
export function startRulesLoop(options: RulesLoopOptions): AsyncDisposable {
  const { isLeader, state, observations, submit, addressRange, clock, logger } = options;
  const isOutdated = () => rulesOf(state.get()) < knownRules;

  async function reconcile({ signal }: Abortable): Promise<void> {
    if (!isOutdated()) return;
    controller.wakeAfter(pollMs);
    const facts = { state: state.get(), observations: observations.get() };
    if (!isLeader.get() || membersWithout(knownRules, facts).length > 0) return;
    const range = addressRange === undefined ? {} : { addressRange };
    const outcome = await submit({ kind: "raise_rules", rules: knownRules, ...range }, { signal });
    logger.info({ rules: knownRules, outcome: outcome.kind }, "all machines are upgraded");
  }

  const controller = startController({
    reconcile,
    retryMaxMs: 5_000,
    failureMessage: "new rules not agreed",
    clock,
    logger,
  });
  return controller;
}
