// Asks before a deploy shortens the retention in a volume's `x-backup`.

import type { ServiceSpec } from "../../model/spec/index.ts";
import { describeShorterKeep } from "../../model/spec/storage/backup-keep.ts";
import { confirm } from "../session/confirm.ts";
import type { Session } from "../session/session.ts";
import { previewExpiry } from "./preview-expiry.ts";

/** For a terminal. A script goes on, and gets the deploy's warning. */
export async function confirmShorterKeep(
  session: Session,
  namespace: string,
  specs: readonly ServiceSpec[],
): Promise<void> {
  const { client, signal } = session;
  const services = await client.call("listServices", { query: { namespace }, signal });
  const deployed = listBackupSpecs(services.map(({ spec }) => spec));
  let preview = "";
  for (const [volume, after] of listBackupSpecs(specs)) {
    const before = deployed.get(volume);
    if (before?.repository === after.repository && describeShorterKeep(before, after))
      preview += await previewExpiry(session, [volume], { before, after });
  }
  if (preview !== "") await confirm(session, { preview, question: "Shorten the retention?" });
}

function listBackupSpecs(specs: readonly ServiceSpec[]) {
  const settings = specs.flatMap(({ volumes = {} }) => Object.entries(volumes));
  return new Map(
    settings.flatMap(([name, { backup }]) => (backup ? [[name, backup] as const] : [])),
  );
}
