// Reads a project's `.env` files.

import type { ManifestProblem } from "../../model/spec/service-spec.ts";
import { Diagnostics } from "./diagnostics.ts";
import { readDotEnv } from "./env-file.ts";
import { createProjectBudget, reportIfTooLarge } from "./project-budget.ts";

export type DotEnvResult =
  | {
      readonly kind: "valid";
      readonly values: Readonly<Record<string, string>>;
      /** Variables that the files use but that are not set. */
      readonly notices: readonly ManifestProblem[];
    }
  | { readonly kind: "invalid"; readonly problems: readonly ManifestProblem[] };

/** Returns the files' variables. `environment` is available to them for interpolation. */
export function readDotEnvFiles(
  files: readonly { readonly name: string; readonly text: string }[],
  environment: Readonly<Record<string, string>>,
): DotEnvResult {
  const diagnostics = new Diagnostics({ allowIgnored: false });
  const options = { environment, diagnostics, budget: createProjectBudget() };
  const values = reportIfTooLarge(diagnostics, () => readDotEnv(files, options));
  const problems = diagnostics.problems();
  if (problems.length > 0 || values === undefined) return { kind: "invalid", problems };
  return { kind: "valid", values, notices: diagnostics.notices() };
}
