// Warns before a volume moves to a node that has another member of the same store.

import { confirm, type YesFlag } from "../../session/confirm.ts";
import type { Session } from "../../session/session.ts";

const list = new Intl.ListFormat("en-GB");

/** Also warns in a script, which then proceeds. */
export async function confirmColocation(
  session: Session,
  volume: string,
  { to, yes }: YesFlag & { readonly to: string },
): Promise<void> {
  const records = await session.client.call("listStorage", { signal: session.signal });
  const locations = records.flatMap((record) =>
    record.locations.filter(({ volumes }) => record.name === volume || volumes?.includes(volume)),
  );
  const moved = locations.find(({ node, storePeers }) => node !== to && storePeers !== undefined);
  if (moved?.storePeers === undefined) return;
  const onTarget = records
    .flatMap((record) => record.locations)
    .filter(({ node }) => node === to)
    .flatMap(({ services }) => services);
  const peers = moved.storePeers.filter((peer) => onTarget.includes(peer));
  if (peers.length === 0) return;
  const members = list.format([...moved.services, ...peers]);
  session.note(
    `warning: ${members} look like members of one store, and this move puts them on one node: if ${to} fails, they stop together. To find another node: skein volume locations\n`,
  );
  await confirm(session, { yes, question: `Move ${volume} to ${to}?` });
}
