// Implements `skein source sync`, `suspend`, `resume` and `rm`.

import { type Session, show } from "../../session/session.ts";
import { followSync, type WaitFlags } from "./follow-sync.ts";

export async function syncSource(
  session: Session,
  namespace: string,
  flags: WaitFlags,
): Promise<void> {
  const { client, signal } = session;
  await followSync(session, flags, () =>
    client.call("syncSource", { params: { namespace }, signal }),
  );
}

export async function setSuspended(
  session: Session,
  namespace: string,
  isSuspended: boolean,
): Promise<void> {
  const { client, signal } = session;
  const source = await client.call("suspendSource", {
    params: { namespace },
    body: { isSuspended },
    signal,
  });
  show(
    session,
    source,
    () => `The source of ${namespace} is ${isSuspended ? "suspended" : "resumed"}.\n`,
  );
}

export async function removeSource(session: Session, namespace: string): Promise<void> {
  const { client, signal } = session;
  const result = await client.call("removeSource", { params: { namespace }, signal });
  show(
    session,
    result,
    () => `The source of ${namespace} is removed. Its services keep running.\n`,
  );
}
