// Says which data a release cannot save first, and that a rollback leaves a newer version's data.

import { type Abortable, type Clock, withTimeout } from "../../../lib/index.ts";
import { isProjectRollback } from "../../../model/state/releases/release-commands.ts";
import {
  declineRemedy,
  describeNewerData,
  findReleaseBeforeUpdate,
} from "../../../model/state/restore-points/describe.ts";
import { listAwaitingSave } from "../../../model/state/restore-points/progress.ts";
import { chooseMethods } from "../../backups/release-data/choose-methods.ts";
import type { DataNodes } from "../../backups/release-data/save-steps.ts";
import { type Finding, toWarnings } from "./finding.ts";
import type { ProposedChange } from "./proposed-change.ts";

type Deps = { readonly clock: Clock; readonly assessData: DataNodes["assess"] };

/** The release itself waits for a node that is slower, or does not respond. */
const assessTimeoutMs = 10_000;

export async function reviewUnsavedData(
  { before, after }: ProposedChange,
  { clock, assessData: assess }: Deps,
  { signal }: Abortable,
): Promise<readonly Finding[]> {
  const findings: Finding[] = [];
  for (const release of listAwaitingSave(after).filter(({ index }) => index > before.index)) {
    const methods = await withTimeout(clock, { timeoutMs: assessTimeoutMs, signal }, (limit) =>
      chooseMethods(after, release, { assess }, { signal: limit }),
    ).catch(() => undefined);
    for (const { volume, cause } of methods?.unsaved ?? []) {
      const problem = `${volume} gets no restore point, so this update cannot be undone with its data. ${cause}`;
      const remedy = `With backups on, it would be backed up instead. ${declineRemedy}`;
      const message = `${problem} ${remedy}`;
      const isAutomatic = release.cause === "image_update";
      findings.push(
        isAutomatic ? { kind: "error", code: "conflict", message } : { kind: "warning", message },
      );
    }
  }
  return findings;
}

export function reviewLeftData({ before, after, commands }: ProposedChange): readonly Finding[] {
  const messages = commands.map((command) => {
    if (command.kind === "roll_back_service") {
      const service = after.services.get(command.service);
      const target = service && findReleaseBeforeUpdate(before, service);
      return target && describeNewerData(before, service.spec.namespace, target);
    }
    if (command.kind !== "put_services" || !isProjectRollback(command)) return undefined;
    const { source = 0, restore } = command.release ?? {};
    const namespace = command.specs[0]?.namespace ?? "";
    return restore === undefined && describeNewerData(before, namespace, source);
  });
  return toWarnings(messages.filter((message) => typeof message === "string"));
}
