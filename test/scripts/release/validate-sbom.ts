import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { pythonPath } from "../../../scripts/release/tools.ts";

export const noValidator = !existsSync(pythonPath) && "needs cyclonedx-python-lib";

const program = `
import sys
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
print(JsonStrictValidator(SchemaVersion.V1_6).validate_str(sys.stdin.read()) or "", end="")
`;

/** Returns the violation of the official schema, or an empty string. */
export function validateSbom(sbom: string): string {
  return execFileSync(pythonPath, ["-c", program], { input: sbom, encoding: "utf8" });
}
