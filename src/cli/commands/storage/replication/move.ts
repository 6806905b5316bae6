// Implements `skein volume move` and `failover`, which change a volume's primary.

import {
  fetchProtectedVolumes,
  followOperation,
} from "../../../../client/restore/follow-operation.ts";
import { confirm, type YesFlag } from "../../../session/confirm.ts";
import { qualifyDataName } from "../../../session/resolve-data.ts";
import { type Session, show } from "../../../session/session.ts";
import { confirmColocation } from "../confirm-colocation.ts";
import { listKnownVolumes } from "../volume.ts";
import { type CopyFlags, transferVolume, waitUntilRunning } from "../volume-transfer.ts";
import { resolveVolume } from "./find-protected.ts";
import { formatGroup, formatPastTime } from "./format-protection.ts";

/** `skein volume move VOLUME --to NODE` */
export async function moveVolume(session: Session, text: string, flags: CopyFlags): Promise<void> {
  const { client, signal } = session;
  const hasPools = (await fetchProtectedVolumes(session)).length > 0;
  const before = hasPools ? (await resolveVolume(session, text)).view : undefined;
  if (!before?.copies.length) {
    const name = await qualifyDataName(session, text, await listKnownVolumes(session));
    return await transferVolume(session, name, flags);
  }
  const { name: volume, primary: from } = before;
  await confirmColocation(session, volume, flags);
  const body = { to: flags.to };
  const { operation } = await client.call("moveVolume", { params: { volume }, body, signal });
  const view = await followOperation(session, { volume, kind: "move", operation });
  const { primary: to, groupedWith, services } = view;
  show(
    session,
    { volumes: [volume, ...groupedWith], from, to, services },
    () => `moved ${formatGroup(view)} from ${from} to ${to}\n`,
  );
  if (!flags.detach) await waitUntilRunning(session, services);
}

type FailoverFlags = YesFlag & {
  readonly to?: string;
  readonly acceptLoss?: boolean;
  readonly primaryIsOff?: boolean;
  readonly detach?: boolean;
};

/** `skein volume failover VOLUME` */
export async function failOverVolume(
  session: Session,
  text: string,
  { to: target, acceptLoss, primaryIsOff, detach, yes }: FailoverFlags,
): Promise<void> {
  const { client, signal } = session;
  const { volume, view: before } = await resolveVolume(session, text);
  const request = (choice: { readonly to: string | undefined; readonly dryRun?: boolean }) =>
    client.call("failOverVolume", {
      params: { volume },
      body: { ...choice, acceptLoss, primaryIsOff },
      signal,
    });
  const { from, ...plan } = await request({ to: target, dryRun: true });
  session.note(
    `The copy of ${before ? formatGroup(before) : volume} on ${plan.to} is from ${formatPastTime(plan.snapshotAt, session.now())}. Anything written later will be missing.\n`,
  );
  await confirm(session, { yes, question: `Make ${plan.to} the primary in place of ${from}?` });
  const { operation = 0 } = await request({ to: plan.to });
  const view = await followOperation(session, { volume, kind: "failover", operation });
  const { primary: to, groupedWith, services, resumedFrom: snapshotAt = plan.snapshotAt } = view;
  show(
    session,
    { volumes: [volume, ...groupedWith], from, to, services, snapshotAt },
    () =>
      `failed over ${formatGroup(view)} to ${to}, with the data of ${formatPastTime(snapshotAt, session.now())}\n`,
  );
  session.note(
    `if ${from} returns with its data, its later writes become a diverged snapshot. See: skein volume snapshots ${volume}\n`,
  );
  if (!detach) await waitUntilRunning(session, services);
}
