// Starts GitOps. Git, rendering and the controller are loaded only by a leader that needs them.

import type { IncomingMessage, ServerResponse } from "node:http";
import { bindHandlers } from "../../../api/server/handler.ts";
import type { RegistryAccess } from "../../../features/images/io/registry-access.ts";
import type { AutomationCredentials } from "../../../features/secrets/io/automation-credentials.ts";
import type { Cell } from "../../../lib/index.ts";
import { lazy } from "../../../lib/lazy.ts";
import { runWhile } from "../../../lib/run-while.ts";
import { automationsOf } from "../../../model/state/automation/records.ts";
import { hasWebhookRules } from "../../../model/state/routes/webhook-rules.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { FactsSource } from "../../../node/facts.ts";
import { listAbandoned } from "../releases/revisions.ts";
import { sourceHandlers } from "../source-handlers.ts";
import type { SyncDeps } from "../sync/io/sync-commit.ts";
import { serveLeaderCalls } from "./leader-rpc.ts";

type Options = FactsSource & {
  readonly credentials: AutomationCredentials;
  readonly openStoredLogins: RegistryAccess["openStoredLogins"];
  readonly webhookPort: Cell<number | undefined>;
};

const webhookPath = /^\/v1\/sources\/([\w-]+)\/webhook\/?(?:\?|$)/;

export function startGitops(
  context: NodeContext,
  { facts, credentials, openStoredLogins, webhookPort }: Options,
) {
  const { state, isLeader, clock, resources } = context;
  const logger = context.logger.child({ part: "gitops" });
  const api = Promise.withResolvers<SyncDeps>();
  const loadLeader = lazy(async () => {
    const { createSourceLeader } = await import("./source-leader.ts");
    return await createSourceLeader({
      ...context,
      logger,
      credentials,
      openStoredLogins,
      api: await api.promise,
    });
  });
  const callLeader = serveLeaderCalls(context, async () => (await loadLeader()).operations);
  const loadReceiver = lazy(async () => {
    const { WebhookReceiver } = await import("./webhook.ts");
    return new WebhookReceiver({
      ...context,
      readSecret: (namespace, options) => callLeader("readWebhookSecret", { namespace }, options),
      poll: (namespace, options) => callLeader("poll", { namespace }, options),
    });
  });

  /** Returns false if the request is no webhook. */
  async function handleWebhook(
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<boolean> {
    const namespace = request.method === "POST" && webhookPath.exec(request.url ?? "")?.[1];
    if (!namespace) return false;
    await (await loadReceiver()).handle(namespace, request, response);
    return true;
  }

  resources.use(
    runWhile({
      name: "the webhook listener",
      watch: [state],
      isNeeded: () => hasWebhookRules(state.get()),
      start: async () =>
        (await import("./webhook-listener.ts")).listenForWebhooks({
          handleWebhook,
          webhookPort,
          logger,
        }),
      clock,
      logger,
    }),
  );

  return {
    handlers: bindHandlers(sourceHandlers, { ...context, facts, callLeader }),
    /** A sync goes through the API of the other features, so the controller starts after them. */
    attach(deps: SyncDeps): void {
      api.resolve(deps);
      resources.use(failAbandonedRevisions({ ...context, logger }, deps));
      resources.use(
        runWhile({
          name: "the source controller",
          watch: [state, isLeader],
          isNeeded: () => isLeader.get() && automationsOf(state.get(), "source").length > 0,
          start: async () => (await loadLeader()).startController(),
          clock,
          logger,
        }),
      );
    },
    handleWebhook,
  };
}

function failAbandonedRevisions(context: NodeContext, deps: SyncDeps): AsyncDisposable {
  const { state, isLeader, raft, clock, logger } = context;
  const list = () => (isLeader.get() ? listAbandoned(state.get(), raft.status.get().term) : []);
  return runWhile({
    name: "the cleanup of Helm releases",
    watch: [state, isLeader],
    isNeeded: () => list().length > 0,
    async start() {
      const { startRevisionCleanup } = await import("../releases/io/abandoned-revisions.ts");
      return startRevisionCleanup({ ...deps, ...deps.forKubernetes }, list);
    },
    clock,
    logger,
  });
}
