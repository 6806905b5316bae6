import { describeChanges } from "../changes-text.ts";
import { CliError } from "../cli-error.ts";
import { confirm } from "../confirm.ts";
import { followRollout } from "../follow.ts";
import { findService, type Session, show } from "../session.ts";
import { type QueueFlags, queueQuery } from "./queue.ts";

type Options = QueueFlags & {
  readonly to?: string;
  readonly unlessUndone?: boolean;
  readonly detach?: boolean;
};

/** `skein rollback NAME [--to REV]` */
export async function rollBack(
  session: Session,
  text: string,
  { to, unlessUndone, detach, ...flags }: Options,
): Promise<void> {
  const { namespace, name, rollout } = await findService(session, text);
  const key = `${namespace}/${name}`;
  if (to !== undefined && !/^[1-9]\d{0,8}$/.test(to))
    throw new CliError("usage", `"${to}" is not a revision. See: skein history ${key}`);
  if (to === undefined && rollout === "rolled_back") {
    const outcome = unlessUndone ? "Nothing is changed." : "This goes back one version further.";
    session.note(
      `notice: the last update of ${key} was rolled back already. ${outcome} See: skein history ${key}\n`,
    );
    if (unlessUndone) return;
    await confirm(session, { question: "Go back further?" });
  }
  const applied = await session.client.call("rollBackService", {
    params: { namespace, name },
    query: queueQuery(flags),
    body:
      to === undefined ? {} : { revision: await keptAs(session, { namespace, name }, Number(to)) },
    signal: session.signal,
  });
  show(session, applied, (changes) => describeChanges(changes, false));
  if (detach) return;
  const { changes } = applied;
  await followRollout(session, new Set([name]), { namespace, isUpdate: true, changes });
}

/** A revision that came back may be kept under its newest number only. */
async function keptAs(
  { client, signal }: Session,
  params: { readonly namespace: string; readonly name: string },
  wanted: number,
): Promise<number> {
  const history = await client.call("serviceHistory", { params, signal });
  const alike = new Set([wanted]);
  for (const { revision, source, status } of history.toReversed()) {
    if (source !== undefined && alike.has(source)) alike.add(revision);
    if (alike.has(revision) && status !== "forgotten") return revision;
  }
  return wanted;
}
