import { bindHandlers } from "../../api/server/handler.ts";
import type { NodeContext } from "../../node/context.ts";
import { accessLogHandlers } from "./access-log-handlers.ts";
import { serveAccessLogs } from "./access-log-peers.ts";
import { logHandlers } from "./log-handlers.ts";
import { serveSavedLogs } from "./saved/find-saved-logs.ts";
import type { LogSaver } from "./saved/log-saver.ts";
import { TaskLogs } from "./task-logs.ts";

/** Serves this node's task and access logs to its peers, and the logs of all nodes to clients. */
export function startLogs(context: NodeContext, saver: LogSaver) {
  const taskLogs = new TaskLogs({ ...context, saver });
  const { state, clock } = context;
  const peers = serveAccessLogs(context, context.proxy);
  return {
    readLogs: taskLogs.readContainer.bind(taskLogs),
    handlers: {
      ...bindHandlers(logHandlers, {
        state,
        logs: taskLogs.read.bind(taskLogs),
        findSavedLogs: serveSavedLogs(context, saver),
      }),
      ...bindHandlers(accessLogHandlers, {
        state,
        async *readAccessLogs(options) {
          const { readAccessLogs } = await import("./access-log-reader.ts");
          yield* readAccessLogs({ state, clock, peers }, options);
        },
      }),
    },
  };
}
