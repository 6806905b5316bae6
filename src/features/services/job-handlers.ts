// API handlers that trigger a job and suspend or resume its schedule.

import { commit } from "../../api/server/commit.ts";
import type { Handlers } from "../../api/server/handler.ts";
import { namespaceDeployer } from "../../api/server/rbac/checks.ts";
import { serviceKey } from "../../lib/index.ts";
import type { Command } from "../../model/state/index.ts";
import type { NodeContext } from "../../node/context.ts";
import type { FactsSource } from "../../node/facts.ts";
import { requireService } from "./service-state.ts";

type Deps = FactsSource & Pick<NodeContext, "submit" | "clock">;

export const jobHandlers: Handlers<"jobs", Deps> = {
  triggerJob: {
    permission: namespaceDeployer,
    audit: "raft-log",
    handle: async (request, { clock, submit, facts }) => {
      const { params } = request;
      const service = serviceKey(params.namespace, params.name);
      const nowMs = clock.now();
      const index = await commit(submit, { kind: "trigger_job", service, nowMs }, request);
      const runs = requireService(facts(), service).runs ?? [];
      return { index, run: runs.at(-1)?.number ?? 0 };
    },
  },
  cancelJob: {
    permission: namespaceDeployer,
    audit: "raft-log",
    handle: async (request, { clock, submit }) => {
      const service = serviceKey(request.params.namespace, request.params.name);
      const command: Command = { kind: "cancel_runs", service, nowMs: clock.now() };
      return { index: await commit(submit, command, request) };
    },
  },
  suspendSchedule: {
    permission: namespaceDeployer,
    audit: "raft-log",
    handle: async (request, { clock, submit }) => {
      const { params, body } = request;
      const service = serviceKey(params.namespace, params.name);
      const { isSuspended } = body;
      const nowMs = clock.now();
      const command: Command = { kind: "suspend_schedule", service, isSuspended, nowMs };
      return { index: await commit(submit, command, request) };
    },
  },
};
