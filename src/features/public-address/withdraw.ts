// Delays a planned stop until clients have been directed to other nodes.

import type { Abortable } from "../../lib/index.ts";
import { memberStatus } from "../../model/state/index.ts";
import {
  findActiveAddress,
  listAvailableCandidates,
} from "../../model/state/network/address-holders.ts";
import { isInService } from "../../model/state/scheduling/shutdown.ts";
import type { NodeContext } from "../../node/context.ts";

/** By default, HAProxy needs three failed checks, two seconds apart. keepalived needs less. */
const balancerDelayMs = 8_000;
const pollMs = 100;

type Deps = Pick<NodeContext, "self" | "state" | "observations" | "clock"> & {
  readonly isProxyReady: (options: Abortable) => Promise<boolean>;
  readonly hasQuorum: () => boolean;
};

/** Only waits: the shutdown fails the readiness check, which all else follows. */
export async function awaitWithdrawal(deps: Deps, options: Abortable): Promise<void> {
  const { self, state, observations, clock } = deps;
  const others = [...state.get().nodes.keys()].filter((id) => id !== self);
  if (others.every((id) => memberStatus(observations.get(), id) === "left")) return;
  while (await deps.isProxyReady(options)) await clock.sleep(pollMs, options);
  await clock.sleep(balancerDelayMs, options);
  while (isHookDue(deps)) await clock.sleep(pollMs, options);
}

/** Whether the hook may still direct clients here, and the leader can change that. */
function isHookDue({ self, state, observations, hasQuorum }: Deps): boolean {
  const { spec, status } = findActiveAddress(state.get()) ?? {};
  if (!(spec?.hook && status && hasQuorum())) return false;
  const available = listAvailableCandidates({
    state: state.get(),
    observations: observations.get(),
  });
  if (!available.some((node) => node.id !== self && isInService(node))) return false;
  return !status.isDelivered || status.nodes.some(({ id }) => id === self);
}
