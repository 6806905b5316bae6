// Starts the leader's loop that returns the data of failed releases. It is loaded for the first.

import { runWhile } from "../../../lib/run-while.ts";
import { isReturnDue, listUnsettled } from "../../../model/state/restore-points/progress.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { ClientDeps } from "../../local-client/io/local-client.ts";

export function startDataReturn(context: NodeContext, api: Omit<ClientDeps, "content">): void {
  const { state, isLeader, resources, clock, logger } = context;
  const isNeeded = () =>
    listUnsettled(state.get()).some((release) => isReturnDue(release) || release.data.returning);
  resources.use(
    runWhile({
      name: "the return of the data of failed releases",
      watch: [state, isLeader],
      isNeeded: () => isLeader.get() && isNeeded(),
      start: async () => (await import("./return-loop.ts")).startReturnLoop({ ...context, ...api }),
      clock,
      logger,
    }),
  );
}
