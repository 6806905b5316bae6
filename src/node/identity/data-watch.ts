import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { startController } from "../../lib/index.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import { isSegmentName } from "../../raft/io/segment-files.ts";
import { clusterKeyFileName, saveHeldKeys } from "../../transport/io/pki/cluster-key.ts";
import { credentialsFileName, saveCredentials } from "../../transport/io/pki/credentials.ts";
import { identityFileName, saveIdentity } from "../../transport/io/pki/identity.ts";
import type { NodeContext, Trust } from "../context.ts";
import type { Warnings } from "../feature.ts";

const checkEveryMs = 15_000;

type Context = Pick<
  NodeContext,
  "paths" | "identity" | "hasStarted" | "removedBy" | "clock" | "logger" | "resources"
> & {
  readonly trust: Pick<Trust, "credentials" | "clusterKeys">;
};

/**
 * Detects files deleted from a running daemon's data directory, which would otherwise go unnoticed
 * until its next start. Keys are restored from memory. A missing Raft log or socket raises a
 * warning.
 */
export function watchDataDirectory(context: Context): { readonly warnings: Warnings } {
  const { paths, hasStarted, removedBy, clock, logger, resources } = context;
  const sockets = [
    paths.apiSocket,
    paths.remoteApiSocket,
    paths.clientsSocket,
    paths.relaySocket,
    paths.bulkSocket,
  ];
  let warnings: ReturnType<Warnings> = [];
  const reconcile = async () => {
    if (!hasStarted.get() || removedBy.get() !== undefined) return;
    // A node that forgot its votes must not start again under its old identity, so no key is restored.
    if (!existsSync(paths.log) || !readdirSync(paths.log).some(isSegmentName)) {
      warnings = [logWarning(paths.log)];
      return;
    }
    warnings = sockets
      .filter((path) => !existsSync(path))
      .slice(0, 1)
      .map(socketWarning);
    restoreKeys(context);
  };
  resources.use(
    startController({
      reconcile,
      resyncMs: checkEveryMs,
      retryMaxMs: checkEveryMs,
      failureMessage: "cannot repair the data directory; will retry",
      clock,
      logger,
    }),
  );
  return { warnings: () => warnings };
}

function restoreKeys({ paths: { data }, identity, trust, logger }: Context): void {
  const restore = (file: string, save: () => void) => {
    if (existsSync(join(data, file))) return;
    save();
    logger.warn({ file }, "deleted file restored; check what deletes files in the data directory");
  };
  restore(identityFileName, () => saveIdentity(data, identity.privateKey));
  restore(credentialsFileName, () => saveCredentials(data, trust.credentials.get()));
  const keys = trust.clusterKeys.get();
  if (keys.length > 0) restore(clusterKeyFileName, () => saveHeldKeys(data, keys));
}

function logWarning(directory: string) {
  return nodeWarning(
    "node_files_missing",
    (node = "this node") =>
      `the Raft log in ${directory} is gone, so ${node} cannot rejoin the cluster after a restart`,
    {
      remedy:
        "Take a backup of the cluster now. Then stop its daemon, and run `skein node rejoin` on its host.",
    },
  );
}

function socketWarning(path: string) {
  return nodeWarning(
    "node_files_missing",
    (node = "this node") => `the socket ${path} is gone, so some clients cannot reach ${node}`,
    { remedy: "Restart its daemon." },
  );
}
