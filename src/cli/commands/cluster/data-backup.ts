// The part of `skein backup` that selects and backs up application data.

import { pluralize } from "../../../lib/pluralize.ts";
import { formatBytes } from "../../../lib/units.ts";
import { followBackup } from "../../backup/follow-backup.ts";
import { resolveData } from "../../session/resolve-data.ts";
import type { Session } from "../../session/session.ts";

export type DataFlags = {
  readonly data?: boolean;
  readonly include?: readonly string[];
  readonly exclude?: readonly string[];
  readonly stop?: boolean;
  readonly live?: boolean;
};

export async function toDataRules(
  session: Session,
  { include = [], exclude = [], stop, live }: DataFlags,
) {
  const qualify = async (names: readonly string[]) => {
    const named = await Array.fromAsync(names, (name) => resolveData(session, name));
    return named.flatMap(({ volumes }) => volumes);
  };
  return [
    ...(await qualify(include)).map((name) => ({
      name,
      ...(stop && { stops: true as const }),
      ...(live && { acceptsLive: true as const }),
    })),
    ...(await qualify(exclude)).map((name) => ({ name, isOff: true as const })),
  ];
}

/** A failure only sets the exit code, so that the state is still backed up afterwards. */
export async function backUpAllData(session: Session): Promise<void> {
  const { client, signal, note } = session;
  const sizes: number[] = [];
  const steps = followBackup(session, client.stream("backupAllData", { signal }), {
    isBrief: true,
  });
  for await (const { step, bytes = 0, warning } of steps) {
    if (step === "stored") sizes.push(bytes);
    if (step !== "failed") continue;
    note(`error: ${warning}\n`);
    session.setExitCode(1);
  }
  const total = formatBytes(sizes.reduce((sum, bytes) => sum + bytes, 0));
  if (sizes.length > 0) note(`backed up ${pluralize(sizes.length, "volume")} (${total})\n`);
}
