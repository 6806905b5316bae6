// Keeps a node's warnings about blocked ports current.

import {
  type Abortable,
  type Clock,
  type Logger,
  startController,
  type Watchable,
} from "../../../lib/index.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { sameValue } from "../../../model/state/index.ts";
import { type InboundPort, warnOfBlockedPorts } from "./blocked-ports.ts";
import { canDrop, type PacketFilter } from "./packet-filter.ts";

const pollMs = 30_000;
/** The operator is waiting for the warning to clear. */
const blockedPollMs = 5_000;
/** Limits the checks while many services are deployed. */
const delayMs = 1_000;

type MonitorOptions = {
  /** Changes that may affect `ports`. */
  readonly watch: readonly Watchable[];
  readonly ports: () => readonly InboundPort[];
  /** The state of ufw and firewalld, found without starting a process. */
  readonly detectManager: () => "absent" | "inactive" | "active";
  readonly readFilters: () => Promise<readonly PacketFilter[]>;
  readonly clock: Clock;
  readonly logger: Logger;
};

export type BlockedPortMonitor = AsyncDisposable & {
  warnings(): readonly NodeWarning[];
  /** Reads the rules now, and returns the filters that can drop packets. */
  refresh(options: Abortable): Promise<readonly PacketFilter[]>;
};

/**
 * Reads the rules when the ports change, and polls only while a firewall is active. A host without
 * one has no timer.
 */
export function startBlockedPortMonitor(options: MonitorOptions): BlockedPortMonitor {
  const { watch, detectManager, readFilters, clock, logger } = options;
  const reading = new Semaphore(1);
  let checked: readonly InboundPort[] = [];
  let filters: readonly PacketFilter[] = [];
  let warnings: readonly NodeWarning[] = [];
  let dueAtMs = 0;

  async function refresh(abortable: Abortable) {
    using _permit = await reading.acquire(abortable);
    const ports = options.ports();
    filters = ports.length === 0 ? [] : (await readFilters()).filter(canDrop);
    warnings = filters.flatMap((filter) => warnOfBlockedPorts(filter, ports));
    checked = ports;
    dueAtMs = clock.monotonic() + (warnings.length > 0 ? blockedPollMs : pollMs);
    if (filters.length > 0) controller.wakeAfter(dueAtMs - clock.monotonic());
    return filters;
  }

  async function reconcile(abortable: Abortable): Promise<void> {
    const manager = detectManager();
    const isActive = () => manager === "active" || filters.length > 0;
    const isDue = isActive() && clock.monotonic() >= dueAtMs;
    if (isDue || !sameValue(options.ports(), checked)) await refresh(abortable);
    if (isActive()) controller.wakeAfter(dueAtMs - clock.monotonic());
    else if (manager === "inactive") controller.wakeAfter(pollMs);
  }

  const controller = startController({
    watch,
    reconcile,
    delayMs,
    retryMaxMs: 10 * pollMs,
    failureMessage: "failed to check the host's firewall rules",
    clock,
    logger,
  });
  return {
    warnings: () => warnings,
    refresh,
    [Symbol.asyncDispose]: () => controller[Symbol.asyncDispose](),
  };
}
