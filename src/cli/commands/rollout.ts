import { followRollout } from "../follow.ts";
import { findService, type Session, show } from "../session.ts";

/** `skein rollout status NAME`: ends as the `up` that began it would have. */
export async function awaitRollout(session: Session, text: string): Promise<void> {
  const { namespace, name } = await findService(session, text);
  const [service] = await followRollout(session, new Set([name]), { namespace, isUpdate: true });
  if (session.output === "json") show(session, service, () => "");
}

/** `skein rollout pause NAME` */
export async function pauseRollout(session: Session, text: string): Promise<void> {
  const { namespace, name } = await findService(session, text);
  const params = { namespace, name };
  const { signal } = session;
  const paused = await session.client.call("steerRollout", {
    params,
    body: { action: "pause" },
    signal,
  });
  const service = `${namespace}/${name}`;
  show(session, paused, () => `paused ${service}; go on with: skein rollout resume ${service}\n`);
}

/** `skein rollout resume NAME`: and follows it to its end. */
export async function resumeRollout(
  session: Session,
  text: string,
  { detach }: { readonly detach?: boolean },
): Promise<void> {
  const { namespace, name } = await findService(session, text);
  const params = { namespace, name };
  const { signal } = session;
  const resumed = await session.client.call("steerRollout", {
    params,
    body: { action: "resume" },
    signal,
  });
  show(session, resumed, () => `resumed ${namespace}/${name}\n`);
  if (!detach) await followRollout(session, new Set([name]), { namespace, isUpdate: true });
}
