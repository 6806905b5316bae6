import { type DeployContext, DeployError } from "../../../../api/client/deploy-context.ts";
import type { CheckedDelivery, Obstacles } from "../../../../api/contract/index.ts";
import { below, inside } from "../../index.ts";
import type { FileSyncOptions } from "./options.ts";
import type { Shipment } from "./shipments.ts";
import { upload } from "./upload.ts";

/** Asks the nodes what the changes would meet, and refuses them unless it is said who gives way. */
export async function settleConflicts(
  context: DeployContext,
  changed: readonly Shipment[],
  { isDryRun, onConflict }: Pick<FileSyncOptions, "isDryRun" | "onConflict">,
): Promise<void> {
  const { client, signal, note } = context;
  const overwrite = onConflict === "overwrite" && !isDryRun;
  const conflicts: string[] = [];
  const stuck: string[] = [];
  for (const { mount, load } of new Map(changed.map((each) => [each.place, each])).values()) {
    const { path, within = "", pieces } = mount.delivery;
    const [listing] = pieces;
    if (mount.kind !== "volume" || load === undefined || listing === undefined) continue;
    await upload(context, load.pieces.slice(0, 1));
    const body = { volume: mount.source, within, listing, overwrite };
    const checked = await client.call("checkDelivery", { body, signal });
    for (const line of linesOf(mount, checked, "conflicts")) conflicts.push(line);
    for (const line of linesOf(mount, checked, "stuck")) stuck.push(line);
    for (const { node, reason } of checked.silent) {
      note(
        `warning: ${path} could not be compared with what ${node} has, where the application's changes will be kept: ${reason}\n`,
      );
    }
  }
  const listed = (lines: readonly string[]) => [...new Set(lines)].sort().join("");
  if (stuck.length > 0) {
    note(
      `warning: removed here, but only a daemon that can write to its engine's directory of volumes can do so there; use \`skein exec\`:\n${listed(stuck)}`,
    );
  }
  if (conflicts.length === 0) return;
  if (onConflict === undefined) {
    throw new DeployError(
      "conflict",
      `Changed both here and by the application:\n${listed(conflicts)}Nothing was submitted. Make both sides the same (\`skein exec\` shows the application's), or choose:\n  --on-conflict keep       the application's version stays\n  --on-conflict overwrite  the version from here replaces it`,
    );
  }
  const fate = onConflict === "keep" ? "stays" : "is replaced";
  note(`warning: changed on both sides; the application's version ${fate}:\n${listed(conflicts)}`);
}

function linesOf(
  { delivery: { path, within = "" } }: Shipment["mount"],
  { answers }: CheckedDelivery,
  kind: keyof Obstacles,
): readonly string[] {
  return answers.flatMap(({ node, [kind]: { first, count } }) => {
    const names = first.map((each) => below(path, inside(within, each) ?? each));
    if (count > first.length) names.push(`and ${count - first.length} more in ${path}`);
    return names.map((name) => `  ${name} (on ${node})\n`);
  });
}
