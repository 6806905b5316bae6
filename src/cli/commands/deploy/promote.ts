import { hasReason } from "../../../api/contract/problem.ts";
import { describeChanges } from "../../output/changes-text.ts";
import { shortImage } from "../../output/table.ts";
import { followRollout } from "../../rollout/follow.ts";
import { CliError } from "../../session/cli-error.ts";
import { confirm } from "../../session/confirm.ts";
import { findService, type Session } from "../../session/session.ts";

type PromoteOptions = {
  readonly from?: string;
  readonly to?: string;
  readonly all?: boolean;
  readonly yes?: boolean;
  readonly dryRun?: boolean;
  readonly detach?: boolean;
};

/** `skein promote NAME --from NS --to NS`: what runs in one namespace, to the digest, in another. */
export async function promote(
  session: Session,
  text: string,
  { from, to, all = false, yes = false, dryRun = false, detach = false }: PromoteOptions,
): Promise<void> {
  if (to === undefined) {
    throw new CliError(
      "usage",
      "Say to which namespace, for example: --to prod\nA canary goes on with `rollout resume`. For the machines that vote, see: skein voters",
    );
  }
  const { client, signal, output } = session;
  const place = from === undefined ? session : { ...session, client, namespace: from };
  const { namespace, name } = await findService(place, text);
  const params = { namespace, name };
  const shown = await client
    .call("promoteService", {
      params,
      body: { to, isWhole: all, dryRun: true },
      signal,
    })
    .catch(explainTaken(to));
  const isJson = output === "json";
  const isChange = shown.changes.some(({ action }) => action !== "none");
  if (!isJson) {
    session.print(`${namespace}/${name} -> ${to}/${name}: ${shortImage(shown.image)}\n`);
    session.print(describeChanges(shown, dryRun || !isChange));
  }
  if (!shown.isPinned && !shown.image.startsWith("/")) {
    session.note(
      `The image is not known by a digest, only as ${shown.image}: each machine runs what it has under that name, or pulls it.\n`,
    );
  }
  if (dryRun || !isChange) {
    if (isJson) session.print(`${JSON.stringify(shown, undefined, 2)}\n`);
    return;
  }
  const refusal = "To promote without being asked, add --yes.";
  await confirm(session, { yes, question: `Run this in "${to}"?`, refusal });
  const applied = await client
    .call("promoteService", {
      params,
      body: { to, isWhole: all, dryRun: false, version: shown.version },
      signal,
    })
    .catch(explainTaken(to));
  if (isJson) session.print(`${JSON.stringify(applied, undefined, 2)}\n`);
  if (detach) return;
  const { changes } = applied;
  await followRollout(session, new Set([name]), { namespace: to, isUpdate: true, changes });
}

/** The usual advice is to remove who has the address, and here that is the source. */
function explainTaken(target: string): (error: unknown) => never {
  return (error) => {
    const taken = hasReason(error, "address_taken") ? error.details?.summary : undefined;
    if (taken === undefined) throw error;
    throw new CliError(
      "conflict",
      `${taken}. Deploy it in "${target}" once with a port or host name of its own, which a promotion then keeps. With a Compose file that says so: skein up -n ${target}`,
      { cause: error },
    );
  };
}
