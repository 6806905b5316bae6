import type { ServiceView } from "../../api/contract/index.ts";
import { awaitAccepted } from "../../client/rollout/await-accepted.ts";
import type { FollowOptions } from "../../client/rollout/rollout-watch.ts";
import { waitForRollout } from "../../client/rollout/wait.ts";
import { watchTransfers } from "../output/transfer-watch.ts";
import type { Session } from "../session/session.ts";

/** {@link waitForRollout}, with the progress of image transfers and a hint after Ctrl-C. */
export async function followRollout(
  session: Session,
  names: ReadonlySet<string>,
  options: FollowOptions,
): Promise<readonly ServiceView[]> {
  using _transfers = watchTransfers(session, { namespace: options.namespace });
  return await awaitAccepted(session.signal, () => waitForRollout(session, names, options));
}
