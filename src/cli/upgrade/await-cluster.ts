// Waits until the cluster allows an upgrade to restart the next daemon.

import { upgradeStartTimeoutMs } from "../../api/contract/cluster/upgrade.ts";
import type { NodeView } from "../../api/contract/index.ts";
import type { ProtectedVolumeView } from "../../api/contract/storage/replication.ts";
import { listRestartBlockers } from "../../features/nodes/restart-blockers.ts";
import { type Clock, messageOf } from "../../lib/index.ts";
import { systemClock, timeoutSignal } from "../../lib/io/system.ts";
import { formatDuration } from "../../lib/units.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { attemptTimeoutMs, retryDuringRestart } from "./retry.ts";

/** How long an upgrade waits for volume operations and changes of voters, before one node. */
const maxDelayMs = 5 * 60_000;
const delayPollMs = 1_000;

type Delay = { readonly kind: string; readonly name: string; readonly message: string };

/**
 * Waits until all nodes are ready and there is a leader, so that one can safely restart. A daemon
 * that an earlier run restarted gets time to verify its version and to fall back.
 */
export function awaitHealthyCluster(
  session: Session,
  withinMs: number,
): Promise<readonly NodeView[]> {
  let awaited: string | undefined;
  const retryOptions = {
    withinMs,
    graceMs: () => (awaited === undefined ? 0 : 2 * upgradeStartTimeoutMs),
  };
  return retryDuringRestart(session, retryOptions, async (options) => {
    const nodes = await session.client.call("listNodes", options);
    const restarted = nodes.find(({ status, isUpgrading }) => status !== "ready" && isUpgrading);
    if (restarted !== undefined && awaited === undefined) {
      awaited = restarted.name;
      session.note(`${awaited}: waiting for its daemon, which an upgrade has restarted\n`);
    }
    const blockers = listBlockers(nodes, []).filter(({ onUpgrade }) => onUpgrade === "stop");
    if (blockers.length === 0) return nodes;
    const reason = blockers.map(({ message }) => message).join(", ");
    throw new CliError(
      "conflict",
      `Cannot restart a daemon while ${reason}. Bring nodes back, or remove those that are permanently gone. See: skein node ls`,
    );
  });
}

/** Lets work under way end before each restart. Work that has outlasted one wait gets no other. */
export class RestartGate {
  readonly #session: Session;
  readonly #clock: Clock;
  readonly #overdue = new Set<string>();

  constructor(session: Session, clock: Clock = systemClock) {
    this.#session = session;
    this.#clock = clock;
  }

  /** Returns the nodes, once the cluster is healthy and nothing delays the next restart. */
  async wait(): Promise<readonly NodeView[]> {
    const session = this.#session;
    const deadlineMs = this.#clock.monotonic() + maxDelayMs;
    const noted = new Set<string>();
    for (;;) {
      const nodes = await awaitHealthyCluster(session, upgradeStartTimeoutMs);
      const all = await listDelays(session, nodes);
      const delays = all.filter((delay) => !this.#overdue.has(keyOf(delay)));
      if (delays.length === 0) return nodes;
      const isOverdue = this.#clock.monotonic() >= deadlineMs;
      for (const delay of delays) {
        if (isOverdue) {
          this.#overdue.add(keyOf(delay));
          const waited = formatDuration(maxDelayMs);
          session.note(`warning: going on after ${waited}, although ${delay.message}\n`);
        } else if (!noted.has(keyOf(delay))) {
          noted.add(keyOf(delay));
          session.note(`waiting up to ${formatDuration(maxDelayMs)}: ${delay.message}\n`);
        }
      }
      if (isOverdue) return nodes;
      await this.#clock.sleep(delayPollMs, session);
    }
  }
}

async function listDelays(session: Session, nodes: readonly NodeView[]): Promise<readonly Delay[]> {
  let volumes: readonly ProtectedVolumeView[];
  try {
    const signal = timeoutSignal(attemptTimeoutMs, session.signal);
    volumes = await session.client.call("listProtectedVolumes", { signal });
  } catch (error) {
    session.signal.throwIfAborted();
    // The failure only delays, because it too may be a fault of the old version.
    const message = `the volumes cannot be listed (${messageOf(error)})`;
    return [{ kind: "cluster", name: "volumes", message }];
  }
  return listBlockers(nodes, volumes).filter(({ onUpgrade }) => onUpgrade === "delay");
}

function listBlockers(nodes: readonly NodeView[], volumes: readonly ProtectedVolumeView[]) {
  const hasLeader = nodes.some(({ role }) => role === "leader");
  return listRestartBlockers({ hasLeader, nodes, volumes });
}

function keyOf({ kind, name }: Delay): string {
  return `${kind} ${name}`;
}
