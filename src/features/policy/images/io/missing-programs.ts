// Finds the programs that a policy needs and this host lacks.

import { findProgram } from "../../../../lib/io/find-program.ts";
import type { NodeWarning } from "../../../../model/reasons/schemas.ts";
import type { ImageCheck, Policy } from "../image-check.ts";

export function findMissingProgram(
  { spec: { signature, scanner } }: Policy,
  kind: ImageCheck["kind"],
): string | undefined {
  const command = scanner && "command" in scanner.hook ? scanner.hook.command[0] : undefined;
  const program = kind === "signature" ? signature && "cosign" : command;
  if (program === undefined) return undefined;
  return findProgram(program) === undefined ? program : undefined;
}

export function warnOfMissingPrograms(policies: readonly Policy[]): NodeWarning[] {
  const programs = policies.flatMap((policy) =>
    (["signature", "scanner"] as const).flatMap((kind) => findMissingProgram(policy, kind) ?? []),
  );
  return [...new Set(programs)].map((program) => {
    const summary = `an admission policy needs ${program}, which is missing or not executable`;
    const remedy = "install it, because this node checks images when it is the leader";
    return {
      reason: "checker_missing",
      message: `${summary}: ${remedy}`,
      details: { summary, remedy },
    };
  });
}
