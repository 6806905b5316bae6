// Implements `skein volume ls`, `inspect`, `rm` and `prune`.

import type { VolumeList, VolumeView } from "../../../api/contract/index.ts";
import type { ProtectedVolumeView } from "../../../api/contract/storage/replication.ts";
import { fetchProtectedVolumes } from "../../../client/restore/follow-operation.ts";
import {
  describeDeletion,
  formatVolumeUsers,
  planPrune,
  removalRefusal,
  withoutStandbys,
} from "../../../features/volumes/deletion.ts";
import { codeOf } from "../../../lib/index.ts";
import { formatBytes } from "../../../lib/units.ts";
import { formatExportCommand } from "../../output/export-command.ts";
import { formatTable } from "../../output/table.ts";
import { CliError } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import { confirmDestructive } from "../../session/confirm-destructive.ts";
import { asUserText } from "../../session/qualify-commands.ts";
import { qualifyDataName } from "../../session/resolve-data.ts";
import { type Session, show } from "../../session/session.ts";
import { isClusterVolume } from "../cluster/is-cluster-volume.ts";
import {
  formatCopyTable,
  formatProtection,
  formatProtectionNotes,
} from "./replication/format-protection.ts";

const removeByNameHint = "one: skein volume rm VOLUME --node NODE";

type NodeFlag = { readonly node?: string };

/** `skein volume ls` */
export async function listVolumes(
  session: Session,
  flags: NodeFlag & { readonly all?: boolean },
): Promise<void> {
  const views = (await fetchVolumes(session, flags)).filter((view) => isInNamespace(session, view));
  const shown = views.filter((view) => flags.all || isClusterVolume(view));
  const protections = (await fetchProtectedVolumes(session)).filter(({ name, namespace }) =>
    flags.node === undefined
      ? namespace === (session.namespace ?? namespace)
      : shown.some((view) => view.name === name),
  );
  show(session, withProtection(shown, protections), formatVolumeTable);
  if (session.output !== "table") return;
  if (protections.length > 0) {
    session.print(`\n${formatCopyTable(protections, session.now())}`);
    session.note(formatProtectionNotes(protections));
  }
  noteLeftBehind(session, shown);
  for (const loss of new Set(shown.flatMap((view) => view.loss ?? [])))
    session.note(`warning: ${loss}. See: skein volume locations\n`);
}

/** `skein volume inspect VOLUME` */
export async function inspectVolume(
  session: Session,
  text: string,
  nodeFlag: NodeFlag,
): Promise<void> {
  const protections = await fetchProtectedVolumes(session);
  const known = [...(await listKnownVolumes(session)), ...protections];
  const volume = await qualifyDataName(session, text, known);
  const own = protections.filter(({ name }) => name === volume);
  const list = await session.client
    .call("getVolume", { params: { volume }, signal: session.signal })
    .catch((error: unknown) => {
      // Its state matters most while no reachable node has it.
      if (own.length === 0 || codeOf(error) !== "not_found") throw error;
      return { volumes: [], unanswered: [] };
    });
  const views = await filterByNode(session, nodeFlag, list);
  if (views.length === 0 && nodeFlag.node !== undefined) throw notFound(volume, nodeFlag);
  const summary = own.map((each) => formatProtection(each, session.now()));
  show(session, withProtection(views, own), () =>
    [...summary, ...views.map(formatVolume)].join("\n"),
  );
}

function withProtection(views: readonly VolumeView[], protections: readonly ProtectedVolumeView[]) {
  return views.map((view) => ({
    ...view,
    protection: protections.find(({ name }) => name === view.name),
  }));
}

/** `skein volume rm VOLUME …`. Removes nothing if any of them is in use. */
export async function removeVolumes(
  session: Session,
  texts: readonly string[],
  nodeFlag: NodeFlag & YesFlag,
): Promise<void> {
  const list = await session.client.call("listVolumes", { signal: session.signal });
  const { unreachable = [] } = list;
  const all = [
    ...(await filterByNode(session, nodeFlag, list)),
    ...(nodeFlag.node === undefined ? unreachable : []),
  ];
  const known = await listKnownVolumes(session);
  const names = await Promise.all(texts.map((text) => qualifyDataName(session, text, known)));
  const views = all.filter((view) => names.some((name) => isCopyOf(name, view)));
  const missing = names.find((name) => !views.some((view) => isCopyOf(name, view)));
  if (missing !== undefined) throw notFound(missing, nodeFlag);
  const refusal = removalRefusal(views, { hasNode: nodeFlag.node !== undefined });
  if (refusal !== undefined) throw new CliError("conflict", refusal);
  await remove(session, withoutStandbys(views), nodeFlag, [...list.volumes, ...unreachable]);
}

function isCopyOf(volume: string, { name, originalOf }: VolumeView): boolean {
  return name === volume || originalOf === volume;
}

/** `skein volume prune` */
export async function pruneVolumes(session: Session, flags: NodeFlag & YesFlag): Promise<void> {
  const all = await fetchVolumes(session, {});
  const node = await resolveNodeName(session, flags);
  const isInteractive = session.ask !== undefined && session.output === "table";
  const namespace = session.namespace ?? (await session.projectToChange?.());
  if (namespace !== session.namespace)
    session.note(
      `notice: only the volumes of this folder's project ${namespace} count. For all, add --all-namespaces.\n`,
    );
  const isChosen = (view: VolumeView) =>
    view.node === (node ?? view.node) && isInNamespace({ namespace }, view);
  const plan = planPrune(all, { isUnattended: flags.yes === true });
  const views = plan.deleted.filter(isChosen);
  const spared = plan.spared.filter(({ volume }) => isChosen(volume));
  noteLeftBehind(session, [...views, ...spared.map(({ volume }) => volume)]);
  for (const { volume, why } of spared)
    session.note(`kept ${volume.name} on ${volume.node}: ${why}\n`);
  if (spared.length > 0) session.note(`To delete ${removeByNameHint}\n`);
  if (views.length === 0) return show(session, views, () => "nothing to remove\n");
  if (flags.yes || isInteractive) return await remove(session, views, flags);
  show(session, views, formatVolumeTable);
  const hint = planPrune(all, { isUnattended: true }).deleted.some(isChosen)
    ? "the unused volumes and their data, add --yes"
    : removeByNameHint;
  session.note(`nothing was removed. To delete ${hint}\n`);
}

function notFound(volume: string, { node = "any node" }: NodeFlag): CliError {
  return new CliError(
    "not_found",
    `There is no volume "${volume}" on ${node}. See: skein volume ls`,
  );
}

function noteLeftBehind(session: Session, views: readonly VolumeView[]): void {
  const saving = views
    .filter(({ status }) => status === "left")
    .map(({ name, node }) => `To save it: ${formatExportCommand(session, name, node)}\n`);
  if (saving.length === 0) return;
  session.note(
    `notice: a volume with status left is the original of a copy or of a volume with snapshots, or is on a node that returned after the volume was replaced. The latter may hold data that the copy in use lacks.\n${saving.join("")}`,
  );
}

async function remove(
  session: Session,
  views: readonly VolumeView[],
  flags: YesFlag,
  all = views,
): Promise<void> {
  await confirmDestructive(session, flags, "permanently deletes", () =>
    views.map(
      (view) =>
        `${describeDeletion(view, all)}${view.isSynced ? ", including everything written to its synced folder" : ""}`,
    ),
  );
  const { client, signal } = session;
  for (const { name, node } of views) {
    await client.call("removeVolume", { params: { volume: name }, query: { node }, signal });
    if (session.output === "table") session.print(`removed ${name} on ${node}\n`);
  }
  show(session, views, () => "");
}

/**
 * Lists the volumes that a short name may resolve to. If a node is unreachable, it may have a
 * volume with exactly that name, so the project's prefixed volumes are left out.
 */
export async function listKnownVolumes(session: Session): Promise<readonly VolumeView[]> {
  const project = await session.project?.();
  if (project === undefined && !(await hasUnreadableProject(session))) return [];
  const list = await session.client.call("listVolumes", { signal: session.signal });
  if (list.unanswered.length === 0) return withLost(list);
  const all = [...withLost(list), ...(list.unreachable ?? [])];
  return all.filter(({ name }) => !name.startsWith(`${project}_`));
}

/** Such a folder has no project, but the volumes of others must still be recognised and refused. */
async function hasUnreadableProject(session: Session): Promise<boolean> {
  try {
    await session.projectToChange?.();
    return false;
  } catch (error) {
    if (codeOf(error) === "usage") return true;
    throw error;
  }
}

async function fetchVolumes(session: Session, nodeFlag: NodeFlag): Promise<readonly VolumeView[]> {
  const list = await session.client.call("listVolumes", { signal: session.signal });
  return await filterByNode(session, nodeFlag, list);
}

async function filterByNode(session: Session, nodeFlag: NodeFlag, list: VolumeList) {
  // The node of lost data may no longer be a member.
  const name =
    list.lost?.find(({ node }) => node === nodeFlag.node)?.node ??
    (await resolveNodeName(session, nodeFlag));
  const unreachable = list.unanswered.find(({ node }) => node === name);
  if (unreachable !== undefined) throw new CliError("unreachable", unreachable.message);
  return name === undefined
    ? collectReachable(session, list)
    : withLost(list).filter(({ node }) => node === name);
}

async function resolveNodeName(
  { client, signal }: Session,
  { node }: NodeFlag,
): Promise<string | undefined> {
  return node && (await client.call("getNode", { params: { node }, signal })).name;
}

function collectReachable(session: Session, list: VolumeList): readonly VolumeView[] {
  for (const { node, message } of list.unanswered)
    session.note(`warning: the volumes of ${node} are not listed: ${message}\n`);
  return withLost(list);
}

function withLost({ volumes, lost = [] }: VolumeList): readonly VolumeView[] {
  return [...volumes, ...lost];
}

/** Decides by label, not by name: `shop_old_data` may belong to `shop` or to `shop_old`. */
function isInNamespace(
  { namespace }: Pick<Session, "namespace">,
  { services, labels }: VolumeView,
): boolean {
  if (namespace === undefined || labels["skein.namespace"] === namespace) return true;
  return [...services, labels["skein.service"]].some((key) => key?.startsWith(`${namespace}/`));
}

function formatStatus({ status, wasLeft, keepReason }: VolumeView): string {
  if (keepReason === "replacement") return `${status} (replacement)`;
  return wasLeft ? `${status} (left)` : status;
}

function formatVolumeTable(views: readonly VolumeView[]): string {
  return formatTable(
    ["VOLUME", "NODE", "KIND", "STATUS", "USED BY"],
    views.map((view) => [
      view.name,
      view.node,
      view.kind,
      formatStatus(view),
      formatVolumeUsers(view) || "-",
    ]),
  );
}

function formatVolume(view: VolumeView): string {
  const pairs = (word: string, texts: VolumeView["labels"]) =>
    Object.entries(texts).map((pair) => [word, asUserText(pair.join("="))]);
  return formatTable(
    ["volume", view.name],
    [
      ["node", view.node],
      ["status", formatStatus(view)],
      ...(view.loss ? [["cause", view.loss]] : []),
      ...(view.contains ? [["contains", view.contains.join(", ")]] : []),
      ["used by", formatVolumeUsers(view) || "-"],
      ["size", view.sizeBytes === null ? "unknown" : formatBytes(view.sizeBytes)],
      ["driver", `${view.driver} (${view.kind})`],
      ...pairs("option", view.options),
      ...pairs("label", view.labels),
    ],
  );
}
