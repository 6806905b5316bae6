// API handlers that back up and restore automation records.

import { auditEntry, auditedCluster } from "../../../api/server/audit.ts";
import { commit } from "../../../api/server/commit.ts";
import type { Handlers } from "../../../api/server/handler.ts";
import type { AutomationContent } from "../../../model/state/automation/automation.ts";
import {
  allAutomations,
  describeAutomation,
  findAutomation,
} from "../../../model/state/automation/records.ts";
import { exportInventory } from "../../../model/state/automation/source-drift.ts";
import { namespaceOfSource } from "../../../model/state/automation/source-grant.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { AutomationCredentials } from "../../secrets/io/automation-credentials.ts";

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
      const { saved = [], omitted = [] } = Object.groupBy(allAutomations(state.get()), (each) =>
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
    forLegacyClient: (backup) => {
      const unknown = backup.records.filter(
        ({ kind }) => kind === "publicAddress" || kind === "routeClass",
      );
      return {
        records: backup.records.filter((record) => !unknown.includes(record)).map(toLegacyRecord),
        omitted: [...backup.omitted, ...unknown.map(describeAutomation)],
      };
    },
  },
  restoreAutomation: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, { state, submit, automationCredentials }) => {
      const { record: saved, credentials } = request.body;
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

/** The CLI of 0.3 rejects unknown settings, and every new source has this one. */
function toLegacyRecord(record: AutomationContent): AutomationContent {
  if (record.kind !== "source") return record;
  const { refusesPlaintext: _unknown, ...spec } = record.spec;
  return { ...record, spec };
}

/** A source must know what it has deployed. All other status refers to this cluster's log and nodes. */
function exportSourceStatus(state: ClusterState, name: string) {
  const source = findAutomation(state, "source", name);
  if (source === undefined) return undefined;
  const { inventory, history } = source.status ?? {};
  return {
    inventory: inventory && exportInventory(state, namespaceOfSource(source), inventory),
    history,
  };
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
