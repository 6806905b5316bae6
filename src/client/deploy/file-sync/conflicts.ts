import { type DeployContext, DeployError } from "../../../api/client/deploy-context.ts";
import type { SyncCheckResult, SyncFindings } from "../../../api/contract/index.ts";
import { joinSubpath, relativeWithin } from "../../../features/file-sync/index.ts";
import { pluralize } from "../../../lib/index.ts";
import type { FileSyncOptions } from "./options.ts";
import type { SyncMount } from "./sync-plan.ts";
import { uploadMissingBlobs } from "./upload.ts";

type Preview = { readonly mount: SyncMount["mount"]; readonly checked: SyncCheckResult };

/**
 * Previews a file sync on the nodes, and rejects it if there are conflicts and no `onConflict`
 * choice.
 */
export async function checkSyncConflicts(
  context: DeployContext,
  changed: readonly SyncMount[],
  { isDryRun, onConflict }: Pick<FileSyncOptions, "isDryRun" | "onConflict">,
): Promise<void> {
  const { client, signal, note } = context;
  const overwrite = onConflict === "overwrite" && !isDryRun;
  const previews: Preview[] = [];
  for (const { mount, bundle } of new Map(changed.map((each) => [each.local, each])).values()) {
    const { path, within = "", pieces: blobs } = mount.delivery;
    const [listing] = blobs;
    if (mount.kind !== "volume" || bundle === undefined || listing === undefined) continue;
    await uploadMissingBlobs(context, bundle.blobs.slice(0, 1));
    const body = { volume: mount.source, within, listing, overwrite };
    const checked = await client.call("checkDelivery", { body, signal });
    previews.push({ mount, checked });
    for (const { node, reason } of checked.silent) {
      note(
        `warning: cannot compare ${path} with the files on ${node}, so the application's changes there will be kept: ${reason}\nTo compare them, deploy again when ${node} responds.\n`,
      );
    }
  }
  reportPreviews(context, previews, onConflict);
}

/** @throws DeployError if files need a decision and `onConflict` gives none. */
function reportPreviews(
  { note }: DeployContext,
  previews: readonly Preview[],
  onConflict: FileSyncOptions["onConflict"],
): void {
  const section = (kind: keyof SyncFindings, heading: (files: string) => string) => {
    const lines = new Set(previews.flatMap((preview) => formatPaths(preview, kind)));
    const count = previews
      .map(({ checked }) => Math.max(0, ...checked.answers.map((each) => each[kind]?.count ?? 0)))
      .reduce((sum, each) => sum + each, 0);
    return count === 0
      ? ""
      : `${heading(pluralize(count, "file"))}:\n${[...lines].sort().join("")}`;
  };
  const warn: (...args: Parameters<typeof section>) => void = (kind, heading) => {
    const text = section(kind, heading);
    if (text !== "") note(`warning: ${text}`);
  };
  warn(
    "stuck",
    () =>
      "deleted locally, but the daemon cannot delete them without write access to the engine's volume directory; use `skein exec`",
  );
  const undecided =
    section(
      "withheld",
      (files) => `This would delete or replace ${files} of which the volume may have the only copy`,
    ) + section("conflicts", () => "Changed both locally and by the application");
  if (undecided !== "" && onConflict === undefined) {
    throw new DeployError(
      "conflict",
      `${undecided}Nothing was submitted. Make both sides the same (\`skein exec\` shows the application's), or choose:\n  --on-conflict keep       keep the application's version\n  --on-conflict overwrite  replace it with the local version`,
    );
  }
  const keeps = onConflict === "keep";
  warn(
    "conflicts",
    () =>
      `changed on both sides; the application's version ${keeps ? "stays" : "is replaced"}, as chosen with --on-conflict`,
  );
  warn(
    "withheld",
    (files) =>
      `this ${keeps ? "keeps" : "deletes or replaces"} ${files} of which the volume may have the only copy, as chosen with --on-conflict`,
  );
  warn(
    "deleted",
    (files) => `this deletes ${files} from a writable volume, which a rollback undoes`,
  );
  warn(
    "replaced",
    (files) =>
      `this replaces ${files} from an earlier deployment; no action is needed if that is intended`,
  );
}

function formatPaths({ mount, checked }: Preview, kind: keyof SyncFindings): readonly string[] {
  const { path, within = "" } = mount.delivery;
  return checked.answers.flatMap(({ node, [kind]: paths }) => {
    const { first = [], count = 0 } = paths ?? {};
    const names = first.map((each) => joinSubpath(path, relativeWithin(within, each) ?? each));
    if (count > first.length) names.push(`and ${count - first.length} more in ${path}`);
    return names.map((name) => `  ${name} (on ${node})\n`);
  });
}
