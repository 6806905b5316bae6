import { hasReason } from "../../api/contract/problem.ts";
import { confirm, type YesFlag } from "../session/confirm.ts";
import type { Session } from "../session/session.ts";

/** Sends a rollback, and asks if it would restore access or leave data behind. A script needs `--yes`. */
export async function withConfirmedRollback<Result>(
  session: Session,
  { yes }: YesFlag,
  send: (confirmation: { readonly isConfirmed?: true }) => Promise<Result>,
): Promise<Result> {
  try {
    return await send({});
  } catch (error) {
    if (!hasReason(error, "rollback_unconfirmed")) throw error;
    const preview = `${error.message}\n`;
    const refusal = `${preview}Nothing was changed. To roll back anyway, add --yes.`;
    await confirm(session, { yes, preview, question: "Roll back anyway?", refusal });
    return await send({ isConfirmed: true });
  }
}
