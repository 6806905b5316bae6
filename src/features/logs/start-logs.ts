import { bindHandlers } from "../../api/server/handler.ts";
import type { NodeContext } from "../../node/context.ts";
import { logHandlers } from "./log-handlers.ts";
import { TaskLogs } from "./task-logs.ts";

/** Serves this node's task logs to its peers, and the logs of all nodes to clients. */
export function startLogs(context: NodeContext) {
  const taskLogs = new TaskLogs(context);
  return {
    readLogs: taskLogs.readContainer.bind(taskLogs),
    handlers: bindHandlers(logHandlers, {
      state: context.state,
      logs: (isSelected, options) => taskLogs.read(isSelected, options),
    }),
  };
}
