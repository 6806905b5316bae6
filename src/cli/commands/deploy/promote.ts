import { hasReason } from "../../../api/contract/problem.ts";
import type { RouteResponse } from "../../../api/contract/routes.ts";
import { describeChanges } from "../../output/format-changes.ts";
import { shortImage } from "../../output/table.ts";
import { listProjectServices } from "../../project/project-services.ts";
import { followDeploy } from "../../rollout/follow-deploy.ts";
import { CliError } from "../../session/cli-error.ts";
import { confirm } from "../../session/confirm.ts";
import { resolveService, type Session, show } from "../../session/session.ts";

type PromoteOptions = {
  readonly from?: string;
  readonly to?: string;
  readonly all?: boolean;
  readonly yes?: boolean;
  readonly dryRun?: boolean;
  readonly detach?: boolean;
};

type Promoted = RouteResponse<"promoteProject">;
type Source = { readonly namespace: string; readonly name?: string };

/** `skein promote [NAME] --from NS --to NS`: deploys exact images in another namespace. */
export async function promote(
  session: Session,
  text: string | undefined,
  { from, to, all = false, yes = false, dryRun = false, detach = false }: PromoteOptions,
): Promise<void> {
  if (to === undefined) {
    throw new CliError(
      "usage",
      "--to is missing. Name the target namespace, for example: --to prod\nTo promote a canary, use `rollout resume`. For Raft voters, see: skein voters",
    );
  }
  const { client, signal, output } = session;
  const source = await resolveSource(session, text, from);
  const request = (more: { readonly dryRun: boolean; readonly version?: number }) => {
    const { namespace, name } = source;
    const options = { body: { to, isWhole: all, ...more }, signal };
    const response: Promise<Promoted> =
      name === undefined
        ? client.call("promoteProject", { ...options, params: { namespace } })
        : client.call("promoteService", { ...options, params: { namespace, name } });
    return response.catch(explainAddressConflict(to));
  };
  const preview = await request({ dryRun: true });
  const isChange = preview.changes.some(({ action }) => action !== "none");
  if (output !== "json") {
    for (const { name, image } of preview.images)
      session.print(`${source.namespace}/${name} -> ${to}/${name}: ${shortImage(image)}\n`);
    session.print(describeChanges(preview, dryRun || !isChange));
  }
  for (const line of listNotes(preview, source.namespace, to)) session.note(`${line}\n`);
  if (dryRun || !isChange) return show(session, preview, () => "");
  const refusal = "To skip the confirmation, add --yes.";
  await confirm(session, { yes, question: `Run this in "${to}"?`, refusal });
  const applied = await request({ dryRun: false, version: preview.version });
  if (detach) return show(session, applied, () => "");
  const names = new Set(applied.changes.map((each) => each.name));
  await followDeploy(session, { namespace: to, names, applied, warnings: preview.notices ?? [] });
}

async function resolveSource(
  session: Session,
  text: string | undefined,
  from: string | undefined,
): Promise<Source> {
  if (text !== undefined)
    return await resolveService(
      from === undefined ? session : { ...session, namespace: from },
      text,
    );
  if (from !== undefined) return { namespace: from };
  return await listProjectServices(session, "promote");
}

function listNotes(preview: Promoted, from: string, to: string): readonly string[] {
  const { images, onlyInSource, onlyInTarget, databases, notices = [] } = preview;
  const unpinned = images.filter(({ image, isPinned }) => !isPinned && !image.startsWith("/"));
  const notes = [...new Set(unpinned.map(({ image }) => image))].map(
    (image) =>
      `The image ${image} is not pinned to a digest: each node runs its local image of that name, or pulls it.`,
  );
  if (onlyInSource.length > 0) {
    notes.push(
      `warning: only part of ${from}, and not promoted: ${onlyInSource.join(", ")}. If ${to} needs that too, deploy it there from its file first.`,
    );
  }
  if (onlyInTarget.length > 0)
    notes.push(`notice: only part of ${to}, and left unchanged: ${onlyInTarget.join(", ")}`);
  for (const name of databases) {
    notes.push(
      `warning: the database ${to}/${name} gets another image, which may convert its files. A rollback of the project does not undo that.`,
    );
  }
  return [...notes, ...notices.map((notice) => `warning: ${notice}`)];
}

/** Replaces the usual remedy for an address conflict, which would remove the source service. */
function explainAddressConflict(target: string): (error: unknown) => never {
  return (error) => {
    const taken = hasReason(error, "address_taken") ? error.details?.summary : undefined;
    if (taken === undefined) throw error;
    throw new CliError(
      "conflict",
      `${taken}. Deploy it in "${target}" once with its own port or host name, which promotions then keep. With such a Compose file: skein up -n ${target}`,
      { cause: error },
    );
  };
}
