// Starts the parts of the cluster's settings that run in the background, and their API handlers.

import { bindHandlers } from "../../../api/server/handler.ts";
import { filterChanges, selectChanges, startController } from "../../../lib/index.ts";
import { findProgram } from "../../../lib/io/find-program.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import { clusterSettingsName } from "../../../model/state/automation/cluster-settings.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { AutomationCredentials } from "../../secrets/io/automation-credentials.ts";
import { listLeaderPrograms } from "../leader-needs.ts";
import { planAdoption } from "../plan-adoption.ts";
import { settingsHandlers } from "../settings-handlers.ts";
import { followOutboundSettings } from "./follow-outbound.ts";

/** Reports change often in a large cluster, and flags rarely. */
const adoptionDelayMs = 500;

export function startSettings(nodeContext: NodeContext, vault: AutomationCredentials) {
  const context = { ...nodeContext, logger: nodeContext.logger.child({ part: "settings" }) };
  const outboundWarnings = followOutboundSettings(context, vault);
  adoptFlagsOnLeader(context);
  const sealLogin = (login: string | undefined) => vault.seal(clusterSettingsName, { login });
  return {
    handlers: bindHandlers(settingsHandlers, { ...context, sealLogin }),
    warnings: () => [...outboundWarnings(), ...warnOfMissingPrograms(context)],
  };
}

function adoptFlagsOnLeader(context: NodeContext): void {
  const { state, observations, isLeader, submit, clock, logger, resources } = context;
  const relevantState = selectChanges(state, (current) => [
    current.nodes,
    current.automations?.settings,
  ]);
  resources.use(
    startController({
      watch: [filterChanges([relevantState, observations, isLeader], () => isLeader.get())],
      delayMs: adoptionDelayMs,
      reconcile: async ({ signal }) => {
        if (!isLeader.get()) return;
        const command = planAdoption({ state: state.get(), observations: observations.get() });
        // If the command is stale, the record has changed, and that causes another pass.
        if (command !== undefined) await submit(command, { signal });
      },
      retryMaxMs: 30_000,
      failureMessage: "failed to adopt the nodes' flags as the cluster's settings; will retry",
      clock,
      logger,
    }),
  );
}

/** Only a voter can become the leader. A node that is promoted later warns from then on. */
function warnOfMissingPrograms({ self, raft, state, sharedSettings }: NodeContext): NodeWarning[] {
  if (!raft.status.get().voters.includes(self)) return [];
  return [...listLeaderPrograms(state.get(), sharedSettings.get().dnsHook)]
    .filter(([program]) => findProgram(program) === undefined)
    .map(([program, purpose]) =>
      nodeWarning(
        "program_missing",
        (node = "this node") =>
          `${purpose} needs ${program}, which is missing or not executable on ${node}`,
        { remedy: "Install it there, because any voter may become the leader and run it" },
      ),
    );
}
