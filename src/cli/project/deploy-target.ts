import { resolve } from "node:path";
import type { StatusView } from "../../api/contract/index.ts";
import { checkTargetCluster, describeCluster } from "../../client/deploy/check-cluster.ts";
import type { ParseManifestOptions } from "../../compose/parse-manifest.ts";
import type { Manifest } from "../../model/spec/index.ts";
import type { Session } from "../session/session.ts";

/** Prints the files, namespace and cluster that a command acts on. */
export async function announceDeployTarget(
  session: Session,
  { files }: ParseManifestOptions,
  { namespace, context }: Manifest,
): Promise<StatusView> {
  const { client, signal, workingDirectory, note } = session;
  await checkTargetCluster(session, context);
  const status = await client.call("status", { signal, skipValidation: true });
  const paths = files.map(({ name }) =>
    name === "-" ? "standard input" : resolve(workingDirectory, name),
  );
  if (session.output === "table")
    note(`${paths.join(", ")}: namespace ${namespace} in ${describeCluster(status)}\n`);
  return status;
}
