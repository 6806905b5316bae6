// API handlers that back up and restore automation records.

import { auditEntry, auditedCluster } from "../../../api/server/audit.ts";
import { commit } from "../../../api/server/commit.ts";
import type { Handlers } from "../../../api/server/handler.ts";
import type { AutomationCredentials } from "../../../features/secrets/io/automation-credentials.ts";
import type {
  AutomationCommand,
  AutomationContent,
} from "../../../model/state/automation/automation.ts";
import { clusterSettingsName } from "../../../model/state/automation/cluster-settings.ts";
import {
  allAutomations,
  describeAutomation,
  findAutomation,
} from "../../../model/state/automation/records.ts";
import type { SettingValues } from "../../../model/state/automation/setting-names.ts";
import { exportInventory } from "../../../model/state/automation/source-drift.ts";
import { namespaceOfSource } from "../../../model/state/automation/source-grant.ts";
import { withReturnedServices } from "../../../model/state/automation/source-returned.ts";
import { type ClusterState, sameValue } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";

type Deps = Pick<NodeContext, "state" | "submit"> & {
  readonly automationCredentials: AutomationCredentials;
};

export const automationBackupHandlers: Handlers<"automationBackup", Deps> = {
  backupAutomations: {
    permission: { role: "admin" },
    audit: ({ body }) =>
      auditEntry(
        "export",
        auditedCluster,
        "automation records",
        !!body.publicKey && "with credentials",
      ),
    handle: async ({ body: { publicKey } }, { state, automationCredentials }) => {
      // The outbound proxy is never restored, so the settings need no credentials.
      const all = allAutomations(state.get()).map((each) =>
        each.kind === "settings" ? { ...each, credentials: undefined } : each,
      );
      const { saved = [], omitted = [] } = Object.groupBy(all, (each) =>
        each.credentials && !publicKey ? "omitted" : "saved",
      );
      const records = saved.map((record) => {
        const { kind, name, spec } = record;
        const credentials = publicKey && automationCredentials.sealFor(publicKey, record);
        const status = kind === "source" ? exportSourceStatus(state.get(), name) : undefined;
        return { kind, name, spec, status, credentials } as AutomationContent;
      });
      return { records, omitted: omitted.map(describeAutomation) };
    },
  },
  restoreAutomation: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, { state, submit, automationCredentials }) => {
      const { record: saved, credentials } = request.body;
      if (saved.kind === "settings") {
        const command = planSettingsRestore(state.get(), saved.spec);
        if (command !== undefined) await commit(submit, command, request);
        return { isNew: command !== undefined };
      }
      if (findAutomation(state.get(), saved.kind, saved.name)) return { isNew: false };
      const record = {
        ...suspend(saved),
        credentials: credentials && automationCredentials.seal(saved, credentials),
      };
      await commit(submit, { kind: "put_automation", record, expectedVersion: 0 }, request);
      return { isNew: true };
    },
  },
};

/**
 * Adds the saved settings that this cluster lacks. The outbound proxy is left out: the new nodes may
 * be in another network, where it would cut the restore off from its repository.
 */
function planSettingsRestore(
  state: ClusterState,
  { outboundProxy: _, ...saved }: SettingValues,
): AutomationCommand | undefined {
  const current = findAutomation(state, "settings", clusterSettingsName.name);
  const spec = { ...saved, ...current?.spec };
  if (sameValue(spec, current?.spec ?? {})) return undefined;
  const record = { ...clusterSettingsName, spec };
  return { kind: "put_automation", record, expectedVersion: current?.version ?? 0 };
}

/** A source must know what it has deployed. All other status refers to this cluster's log and nodes. */
function exportSourceStatus(state: ClusterState, name: string) {
  const source = findAutomation(state, "source", name);
  if (source === undefined) return undefined;
  const { inventory, history } = source.status ?? {};
  const namespace = namespaceOfSource(source);
  // Only the releases know of these services, and a backup has none.
  const whole = inventory && withReturnedServices(state, { name, namespace }, inventory);
  return { inventory: whole && exportInventory(state, namespace, whole), history };
}

function suspend(record: AutomationContent): AutomationContent {
  switch (record.kind) {
    // The newest commit may be the reason for the restore, or run a migration before the data is back.
    case "source":
      return { ...record, spec: { ...record.spec, isSuspended: true } };
    // The original cluster may still serve its clients there.
    case "publicAddress":
      return { ...record, spec: { ...record.spec, isSuspended: true } };
    default:
      return record;
  }
}
