import { shellQuoteIfNeeded } from "../../../lib/index.ts";
import { CliError } from "../../session/cli-error.ts";
import type { Session } from "../../session/session.ts";

/**
 * Rejects Docker's `logs -n 100` and kubectl's `logs -p web` with a hint, unless a namespace of
 * that name exists.
 */
export async function rejectMisreadFlags(
  { client, namespace = "", signal }: Session,
  texts: readonly string[],
  { projectName, follow }: { readonly projectName?: string; readonly follow?: boolean },
): Promise<void> {
  const isCount = /^\d+$/.test(namespace);
  if (!isCount && projectName === undefined) return;
  const services = await client.call("listServices", { query: {}, signal });
  if (services.some((each) => each.namespace === namespace)) return;
  const logs = (...words: readonly string[]) =>
    ["skein logs", ...(follow ? ["-f"] : []), ...words.map(shellQuoteIfNeeded)].join(" ");
  if (isCount) {
    throw new CliError(
      "usage",
      `-n names a namespace here. For the last lines: ${logs("--tail", namespace, ...texts)}`,
    );
  }
  if (services.some(({ name }) => name === namespace)) {
    throw new CliError(
      "usage",
      `-p names a project here. Output from before a restart is always included: ${logs(namespace)}`,
    );
  }
}
