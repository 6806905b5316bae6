// Checks the files of this node's databases for their pending updates, while the old tasks run.

import { z } from "zod";
import {
  type Abortable,
  Cell,
  type Clock,
  type Logger,
  type NodeId,
  type ReadableCell,
  startController,
} from "../../lib/index.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import { serviceSpecSchema } from "../../model/spec/service-spec.ts";
import {
  type DatabaseStart,
  findPendingStart,
  findSuccessorStart,
} from "../../model/state/databases/database-start.ts";
import { taskIdSchema } from "../../model/state/fsm/id-schemas.ts";
import {
  type ClusterState,
  type DataCheck,
  imagesToPrefetch,
  maxDataChecks,
  maxReasonLength,
  type Observations,
  sameValue,
  statusOf,
  type Task,
  tasksOnNode,
} from "../../model/state/index.ts";
import { type RpcHost, serveUnary, unaryProtocol } from "../../transport/index.ts";
import { onChange } from "./storage-controllers.ts";

/** The update of a pod waits, and goes on once the user has moved the files. */
const recheckMs = 10_000;

export type FilesProblem = { readonly summary: string; readonly remedy: string };

type Options = {
  readonly self: NodeId;
  readonly state: ReadableCell<ClusterState>;
  readonly observations: ReadableCell<Observations>;
  readonly checkFiles: (
    start: DatabaseStart,
    options: Abortable,
  ) => Promise<FilesProblem | undefined>;
  readonly recordRefusal?: (start: DatabaseStart, failure: TaskFailure) => void;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** Publishes the results, for which the scheduler waits. */
export function startDataChecks(options: Options) {
  const { self, state, observations, clock, logger } = options;
  const dataChecks = new Cell<readonly DataCheck[]>([]);
  const services = onChange(state, () => [state.get().services, tasksOnNode(state.get(), self)]);
  const images = onChange(observations, () => [observations.get().reports.get(self)?.images]);
  const controller = startController({
    watch: [services(), images()],
    reconcile: async (pass) => {
      const starts = tasksOnNode(state.get(), self)
        .flatMap((task) => findPendingStart(state.get(), task) ?? [])
        .filter(({ task }) => hasNewImages(options, task))
        .slice(0, maxDataChecks);
      const checks = await Array.fromAsync(starts, (start) =>
        check(options, start, dataChecks.get(), pass),
      );
      if (!sameValue(checks, dataChecks.get())) dataChecks.set(checks);
      if (checks.some(({ refusal }) => refusal !== undefined)) controller.wakeAfter(recheckMs);
    },
    retryMaxMs: recheckMs,
    failureMessage: "cannot check the files of a database; will retry",
    clock,
    logger,
  });
  return { dataChecks, [Symbol.asyncDispose]: () => controller[Symbol.asyncDispose]() };
}

const successorProtocol = unaryProtocol({
  id: "/skein/database-successor/1",
  request: z.object({ taskId: taskIdSchema, spec: serviceSpecSchema }),
  response: z.object({ summary: z.string(), remedy: z.string() }).nullable(),
  timeoutMs: 20_000,
});

/** Checks a task's files for a service that is not deployed yet, since its deploy stops the task. */
export function serveSuccessorChecks(host: RpcHost & Pick<Options, "state" | "checkFiles">) {
  return serveUnary(host, successorProtocol, async ({ taskId, spec }, options) => {
    const task = host.state.get().tasks.get(taskId);
    const start = task && findSuccessorStart(host.state.get(), task, spec);
    return (start && (await host.checkFiles(start, options))) ?? null;
  });
}

function hasNewImages({ self, state, observations }: Options, task: Task): boolean {
  const pulls = observations.get().reports.get(self)?.images ?? [];
  return imagesToPrefetch(state.get(), task, statusOf(observations.get(), task)).every((image) =>
    pulls.some((pull) => pull.image === image && pull.isThere),
  );
}

async function check(
  { checkFiles, recordRefusal }: Options,
  start: DatabaseStart,
  earlier: readonly DataCheck[],
  options: Abortable,
): Promise<DataCheck> {
  const passed = { taskId: start.task.id, revision: start.revision };
  if (earlier.some((each) => sameValue(each, passed))) return passed;
  const problem = await checkFiles(start, options);
  if (problem === undefined) return passed;
  const refused = { ...passed, refusal: problem.summary.slice(0, maxReasonLength) };
  const message = `${problem.summary}. ${problem.remedy}`;
  if (!earlier.some((each) => sameValue(each, refused)))
    recordRefusal?.(start, { reason: "data_unusable", message, details: problem });
  return refused;
}
