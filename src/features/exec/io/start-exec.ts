import type { ExecSessionRequest } from "../../../api/contract/exec/request.ts";
import { auditEntry, type RecordAudit } from "../../../api/server/audit.ts";
import type { OpenExecSession } from "../../../api/server/io/exec-endpoint.ts";
import { splitServiceKey } from "../../../lib/index.ts";
import { type AuditRecord, type ClusterState, taskName } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { ExecRouter } from "./exec-router.ts";

/** Serves exec sessions. Returns the function that audits and opens one for a client. */
export function startExec(context: NodeContext, recordAudit: RecordAudit): OpenExecSession {
  const router = new ExecRouter({ ...context, logger: context.logger.child({ part: "api" }) });
  return async (request, client, caller) => {
    const entry = toExecAuditRecord(context.state.get(), request);
    if (entry !== undefined) recordAudit(entry, caller);
    await router.open(request, client, caller);
  };
}

/**
 * Returns the audit record of a request, or undefined for an unknown task or a `stat`. Command
 * arguments are not recorded.
 */
export function toExecAuditRecord(
  state: ClusterState,
  request: ExecSessionRequest,
): AuditRecord | undefined {
  const task = state.tasks.get(request.taskId);
  if (task === undefined) return undefined;
  const { namespace, name: service } = splitServiceKey(task.service);
  const object = { kind: "task", namespace, service, name: taskName(state, task), id: task.id };
  const inPod = request.container !== undefined && `container ${request.container}`;
  switch (request.kind) {
    case "exec": {
      const [program] = /^[\w./+-]+(?!\S)/.exec(request.command[0] ?? "") ?? [];
      const user = request.user !== undefined && `user ${request.user}`;
      return auditEntry("exec", object, program !== undefined && `program ${program}`, user, inPod);
    }
    case "attach":
      return auditEntry("attach", object, inPod);
    case "download":
      return auditEntry("cp", object, `from ${request.path}`, inPod);
    case "upload":
      return auditEntry("cp", object, `to ${request.path}`, inPod);
    case "connect":
      return auditEntry("port-forward", object, `port ${request.port}`, inPod);
    case "stat":
      return undefined;
  }
}
