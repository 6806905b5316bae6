// API handlers that set, list and remove admission policies. A scanner command runs as root.

import { ApiError } from "../../api/contract/problem.ts";
import { commit } from "../../api/server/commit.ts";
import type { Handlers } from "../../api/server/handler.ts";
import { formatIsoTime } from "../../lib/format-time.ts";
import type { AutomationName } from "../../model/state/automation/automation.ts";
import { policiesFor } from "../../model/state/automation/policy-scope.ts";
import { automationsOf, findAutomation } from "../../model/state/automation/records.ts";
import type { Envelope } from "../../model/state/index.ts";
import type { NodeContext } from "../../node/context.ts";
import type { CheckDeps } from "./check-service.ts";

export type PolicyDeps = CheckDeps &
  Pick<NodeContext, "state" | "submit"> & {
    readonly automationCredentials: {
      seal(record: AutomationName, credentials: { scannerToken: string | undefined }): Envelope;
    };
  };

const loadChecks = () => import("./check-service.ts");

export const policyHandlers: Handlers<"policies", PolicyDeps> = {
  listPolicies: {
    permission: { role: "admin" },
    handle: async ({ query: { namespace } }, { state }) =>
      (namespace ? policiesFor(state.get(), namespace) : automationsOf(state.get(), "policy")).map(
        ({ name, spec, status }) => ({
          name,
          spec,
          scannedAt: status?.scannedAtMs ? formatIsoTime(status.scannedAtMs) : null,
          findings: status?.findings ?? [],
        }),
      ),
  },
  setPolicy: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, deps) => {
      const { state, submit, automationCredentials } = deps;
      const { spec, scannerToken, dryRun } = request.body;
      const policy = { kind: "policy", name: request.params.name, spec } as const;
      const current = findAutomation(state.get(), "policy", policy.name);
      // Otherwise the namespaces that it covered would lose it unnoticed.
      if (current && current.spec.namespace !== spec.namespace) {
        const scope = current.spec.namespace
          ? `the namespace ${current.spec.namespace}`
          : "the whole cluster";
        throw new ApiError(
          "conflict",
          `The policy ${policy.name} exists for ${scope}. Choose another name, or remove it first.`,
        );
      }
      // An earlier token must not be sent to another scanner.
      const sealed = (scannerToken ?? current?.credentials) && {
        credentials: automationCredentials.seal(policy, { scannerToken }),
      };
      const index = dryRun
        ? state.get().index
        : await commit(
            submit,
            { kind: "put_automation", record: { ...policy, ...sealed } },
            request,
          );
      const { checkDeployed } = await loadChecks();
      const checks = dryRun ? { ...deps, checkImages: async () => [] } : deps;
      return {
        index,
        violations: await checkDeployed(checks, state.get(), [policy], { signal: request.signal }),
      };
    },
  },
  removePolicy: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, { submit }) => {
      const record = { kind: "policy", name: request.params.name } as const;
      return { index: await commit(submit, { kind: "remove_automation", record }, request) };
    },
  },
  listPolicyViolations: {
    permission: { role: "admin" },
    handle: async ({ query, signal }, deps) => {
      const { checkDeployed } = await loadChecks();
      const state = deps.state.get();
      return await checkDeployed(deps, state, automationsOf(state, "policy"), { ...query, signal });
    },
  },
};
