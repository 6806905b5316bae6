import { settingOff } from "../../model/state/automation/setting-names.ts";
import { clusterSettingsOf } from "../../model/state/automation/settings-drift.ts";
import { isRehearsal } from "../../model/state/backups/rehearsal.ts";
import type { NodeContext } from "../../node/context.ts";

export type CheckingDeps = Pick<NodeContext, "state" | "observations"> & {
  readonly settings: Pick<NodeContext["settings"], "imageUpdateCheck">;
};

/** The flag of any node turns the checks off, so that they do not depend on which node leads. */
export function isChecking({ settings, state, observations }: CheckingDeps): boolean {
  const current = state.get();
  if (isRehearsal(current)) return false;
  const isOff = (values: { readonly imageUpdateCheck?: string | undefined } | undefined) =>
    values?.imageUpdateCheck === settingOff;
  if (isOff(settings) || isOff(clusterSettingsOf(current))) return false;
  const { reports } = observations.get();
  return !current.nodes.keys().some((id) => isOff(reports.get(id)?.settings));
}
