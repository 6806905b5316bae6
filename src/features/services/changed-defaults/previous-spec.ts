// Recognizes a service of 0.5 after the changed defaults of 0.6 have reached it.

import { compareSpecs, type ServiceSpec } from "../../../model/spec/index.ts";
import { withoutRoomWait } from "../../../model/spec/room-wait.ts";
import { isInternal } from "./ports.ts";
import { withoutPasswordRedirects } from "./routes.ts";
import { withoutSettingsOf06 } from "./settings-of-06.ts";
import { onlyReadsVolumes } from "./table.ts";

/** Whether the upgrade, or a deploy of the same file after it, explains all that differs. */
export function differsOnlyByNewDefaults(previous: ServiceSpec, current: ServiceSpec): boolean {
  return compareSpecs(withOldDefaults(previous), withOldDefaults(current)).length === 0;
}

function withOldDefaults(spec: ServiceSpec): ServiceSpec {
  const known = withoutRoomWait(spec);
  return {
    ...withoutPasswordRedirects(withoutSettingsOf06(known)),
    ...(isInternal(spec) && { ports: [] }),
    ...(onlyReadsVolumes(spec) && { update: { ...known.update, order: "stop-first" } }),
  };
}
