// The state machine of this release. An earlier release has the same functions in `frozen/`.

import { apply, applyUnreadable } from "./apply.ts";
import { applyEntry } from "./apply-entry.ts";
import { decodeEntry, describeUndecodable } from "./command-codec.ts";

export const currentRules = {
  apply,
  applyEntry,
  applyUnreadable,
  decodeEntry,
  describeUndecodable,
};

/** How the entries of one cluster version are decoded and applied. */
export type Rules = typeof currentRules;
