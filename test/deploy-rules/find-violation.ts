// Runs a sequence on a new cluster, and shortens one that breaks a rule.

import { messageOf } from "../../src/lib/index.ts";
import { Checker } from "./checker.ts";
import { Site } from "./site.ts";
import type { Sequence } from "./steps.ts";

/** The last of its steps breaks a rule. */
type Violation = Sequence & { readonly message: string };

export async function findViolation({ way, steps }: Sequence): Promise<Violation | undefined> {
  await using site = await Site.start();
  const checker = new Checker(site, way);
  for (const [i, step] of steps.entries()) {
    try {
      await checker.take(step);
    } catch (error) {
      return { way, steps: steps.slice(0, i + 1), message: messageOf(error) };
    }
  }
  return undefined;
}

/** Leaves out steps for as long as a rule is still broken. */
export async function shorten(violation: Violation): Promise<Violation> {
  const { way, steps } = violation;
  for (const i of steps.keys().take(steps.length - 1)) {
    const shorter = await findViolation({ way, steps: steps.toSpliced(i, 1) });
    if (shorter !== undefined) return await shorten(shorter);
  }
  return violation;
}
