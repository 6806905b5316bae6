// Starts the node's API servers, for local and for remote clients.

import { mkdir } from "node:fs/promises";
import { ApiError } from "../api/contract/index.ts";
import { startApiServer } from "../api/server/io/server.ts";
import { systemDataDirectory } from "../lib/io/service-unit.ts";
import type { LocalContext, NodeContext } from "./context.ts";
import { grantSocketAccess } from "./operator-access.ts";
import { resolveNodePaths } from "./paths.ts";
import { TokenAccess } from "./pki/token-access.ts";

type ServerOptions = Parameters<typeof startApiServer>[0];
type Api = Omit<ServerOptions, "socketPath" | "content" | "shutdownSignal" | "logger">;
/** Creates the dashboard's front end from the function that checks a browser's token. */
type CreateInterceptor = (
  validate: (bearer: string | undefined) => string | undefined,
) => NonNullable<ServerOptions["interceptor"]>;

/** Serves the API on the local socket and, for clients with a token, on the cluster port. */
export async function serveApi(
  context: LocalContext & Pick<NodeContext, "tokenClock"> & Partial<Pick<NodeContext, "content">>,
  api: Api,
  createInterceptor?: CreateInterceptor,
): Promise<void> {
  const { self, state, paths, content, tokenClock, clock, resources } = context;
  const logger = context.logger.child({ part: "api" });
  const serving = { ...api, content, shutdownSignal: createRemovalSignal(context), logger };
  const access = new TokenAccess({ self, state, now: (tokenId) => tokenClock.now(tokenId), clock });
  const interceptor = createInterceptor?.((bearer) => access.checkToken(bearer)?.summary);
  resources.use(
    await startApiServer({
      ...serving,
      socketPath: paths.remoteApiSocket,
      clientsSocketPath: paths.clientsSocket,
      access,
      interceptor,
    }),
  );
  resources.use(await startApiServer({ ...serving, socketPath: paths.apiSocket }));
  if ((context.settings.operator ?? context.settings.operatorGroup) !== undefined) {
    // Also listen on the CLI's default socket, whatever the data directory is.
    const { run, apiSocket } = resolveNodePaths(systemDataDirectory);
    if (apiSocket !== paths.apiSocket) {
      await mkdir(run, { recursive: true });
      resources.use(await startApiServer({ ...serving, socketPath: apiSocket }));
    }
    await grantSocketAccess(apiSocket, context.settings, logger);
  }
  logger.info({ socketPath: paths.apiSocket }, "API listening");
}

/**
 * Returns a signal that aborts when this node is removed, so that it serves no further requests.
 */
function createRemovalSignal({ removedBy, resources }: LocalContext): AbortSignal {
  const controller = new AbortController();
  const check = () => {
    if (removedBy.get() === undefined) return;
    controller.abort(
      new ApiError(
        "unreachable",
        "This node was removed from its cluster. Connect to another node.",
      ),
    );
  };
  resources.defer(removedBy.subscribe(check));
  check();
  return controller.signal;
}
