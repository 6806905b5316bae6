// Says which new defaults a deploy gives to services that had the old ones.

import { serviceKeyOf } from "../../../model/state/index.ts";
import type { ProposedChange } from "../review/proposed-change.ts";
import { describeChange } from "./changed-default.ts";
import { changedDefaults } from "./table.ts";

export function describeNewDefaults({ before, specs }: ProposedChange): readonly string[] {
  const notices: string[] = [];
  for (const row of changedDefaults) {
    if (row.when !== "deploy") continue;
    const changing = specs.filter((spec) => {
      const stored = before.services.get(serviceKeyOf(spec))?.spec;
      return stored !== undefined && row.hasOldDefault(stored) && row.hasNewDefault?.(spec);
    });
    if (changing.length === 0) continue;
    const names = changing.map(serviceKeyOf).join(", ");
    notices.push(`a new default applies to ${names} from this deploy on. ${describeChange(row)}`);
  }
  return notices;
}
