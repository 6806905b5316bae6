import { hasReason } from "../../../api/contract/problem.ts";
import { describeChanges } from "../../output/format-changes.ts";
import { shortImage } from "../../output/table.ts";
import { followRollout } from "../../rollout/follow.ts";
import { CliError } from "../../session/cli-error.ts";
import { confirm } from "../../session/confirm.ts";
import { resolveService, type Session } from "../../session/session.ts";

type PromoteOptions = {
  readonly from?: string;
  readonly to?: string;
  readonly all?: boolean;
  readonly yes?: boolean;
  readonly dryRun?: boolean;
  readonly detach?: boolean;
};

/** `skein promote NAME --from NS --to NS`: deploys a service's exact image in another namespace. */
export async function promote(
  session: Session,
  text: string,
  { from, to, all = false, yes = false, dryRun = false, detach = false }: PromoteOptions,
): Promise<void> {
  if (to === undefined) {
    throw new CliError(
      "usage",
      "--to is missing. Name the target namespace, for example: --to prod\nTo promote a canary, use `rollout resume`. For Raft voters, see: skein voters",
    );
  }
  const { client, signal, output } = session;
  const sourceSession = from === undefined ? session : { ...session, client, namespace: from };
  const { namespace, name } = await resolveService(sourceSession, text);
  const params = { namespace, name };
  const preview = await client
    .call("promoteService", {
      params,
      body: { to, isWhole: all, dryRun: true },
      signal,
    })
    .catch(explainAddressConflict(to));
  const isJson = output === "json";
  const isChange = preview.changes.some(({ action }) => action !== "none");
  if (!isJson) {
    session.print(`${namespace}/${name} -> ${to}/${name}: ${shortImage(preview.image)}\n`);
    session.print(describeChanges(preview, dryRun || !isChange));
  }
  if (!preview.isPinned && !preview.image.startsWith("/")) {
    session.note(
      `The image ${preview.image} is not pinned to a digest: each node runs its local image of that name, or pulls it.\n`,
    );
  }
  for (const notice of preview.notices ?? []) session.note(`warning: ${notice}\n`);
  if (dryRun || !isChange) {
    if (isJson) session.print(`${JSON.stringify(preview, undefined, 2)}\n`);
    return;
  }
  const refusal = "To skip the confirmation, add --yes.";
  await confirm(session, { yes, question: `Run this in "${to}"?`, refusal });
  const applied = await client
    .call("promoteService", {
      params,
      body: { to, isWhole: all, dryRun: false, version: preview.version },
      signal,
    })
    .catch(explainAddressConflict(to));
  if (isJson) session.print(`${JSON.stringify(applied, undefined, 2)}\n`);
  if (detach) return;
  const { changes } = applied;
  const withHooks = new Set(changes.map((each) => each.name));
  await followRollout(session, withHooks, { namespace: to, isUpdate: true, changes });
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
