import { prepareServices } from "../../../client/deploy/prepare.ts";
import { shellQuoteIfNeeded } from "../../../lib/index.ts";
import {
  loadManifestFiles,
  type ManifestFlags,
  readManifest,
} from "../../project/manifest-files.ts";
import { selectServices } from "../../project/select-services.ts";
import { CliError } from "../../session/cli-error.ts";
import { exitCode } from "../../session/exit-code.ts";
import { toProjectArguments } from "../../session/qualify-commands.ts";
import { type Session, show } from "../../session/session.ts";

/**
 * `skein pull [SERVICE…]`: reports tags that point to a newer image. Services stay pinned to their
 * digest, so `pull && up` would update nothing; the exit code is therefore nonzero if a tag moved.
 */
export async function pull(
  session: Session,
  names: readonly string[],
  flags: ManifestFlags & { readonly ignorePullFailures?: boolean },
): Promise<void> {
  const { client, signal } = session;
  const image = names.find((name) => /[:@]/.test(name));
  if (image !== undefined) {
    throw new CliError(
      "usage",
      `${image} need not be pulled: each node pulls the images of its tasks. This command takes services of the Compose file: name one, or none for all.`,
    );
  }
  const files = { ...(await loadManifestFiles(session, flags)), services: names };
  const manifest = readManifest(session, flags, files);
  const only = selectServices(manifest, names);
  const services = await prepareServices(session, manifest, {
    isDryRun: true,
    onlyCompares: true,
    build: false,
    files,
    only,
  });
  const query = { queue: "false" } as const;
  const body = { services, dryRun: true };
  const plain = await client.call("applyServices", { query, body, signal });
  const fresh = await client.call("applyServices", {
    query,
    body: { ...body, pull: "always" },
    signal,
  });
  for (const notice of fresh.notices) session.note(`warning: ${notice}\n`);
  const moved = fresh.changes.flatMap(({ namespace, name, action, details }, at) => {
    const updates = details.filter((line) => !plain.changes[at]?.details.includes(line));
    return action === "update" && updates.length > 0 ? [{ namespace, name, details: updates }] : [];
  });
  const lines = moved.map(
    ({ namespace, name, details }) => `${namespace}/${name}  ${details.join(", ")}\n`,
  );
  const hasLookupFailures = fresh.notices.some((notice) => !plain.notices.includes(notice));
  const upToDateText = hasLookupFailures
    ? "not every image could be looked up, so there may be newer ones\n"
    : "no newer image found; nodes pull missing images when a task starts\n";
  show(session, moved, () => lines.join("") || upToDateText);
  if (hasLookupFailures && !flags.ignorePullFailures) session.setExitCode(exitCode.failed);
  if (moved.length === 0) return;
  const extraFlags = flags.allowIgnored ? ["--allow-ignored"] : [];
  const sameFiles = [...toProjectArguments(session.namespace, flags), ...extraFlags, ...names].map(
    shellQuoteIfNeeded,
  );
  const update = ["skein up --pull always", ...sameFiles].join(" ");
  session.note(`Services keep their current images. To update them: ${update}\n`);
  session.setExitCode(exitCode.changes);
}
