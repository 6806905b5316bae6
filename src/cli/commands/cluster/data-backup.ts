// The part of `skein backup` that selects and backs up application data.

import { formatBytes } from "../../../lib/units.ts";
import { resolveData } from "../../session/resolve-data.ts";
import type { Session } from "../../session/session.ts";
import { withProgress } from "../storage/volume-transfer.ts";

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
  const steps = withProgress(session, client.stream("backupAllData", { signal }));
  for await (const { step, volume, node, bytes = 0, backup, warning } of steps) {
    const liveRemark = backup?.method === "live" ? ", while in use" : "";
    const remark = backup?.command ? ", with a dump" : liveRemark;
    if (step === "stored")
      note(`backed up ${volume} from ${node} (${formatBytes(bytes)})${remark}\n`);
    if (step !== "failed") continue;
    note(`error: ${warning}\n`);
    session.setExitCode(1);
  }
}
