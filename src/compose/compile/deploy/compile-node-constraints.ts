// Compiles `platform` and `x-machines` into placement constraints.

import type { ServiceSpec } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { Section } from "../../load/section.ts";
import { excerpt } from "../../schema/tree.ts";

type Constraint = ServiceSpec["placement"]["constraints"][number];

/** Maps the kernel's architecture names to those that images and nodes use. */
const architectures: Readonly<Record<string, string>> = { x86_64: "amd64", aarch64: "arm64" };

/** Normalises the value of a platform constraint: Docker's `x86_64` is `amd64` in node reports. */
export function normalisePlatformValue(key: string, value: string): string {
  if (!key.startsWith("node.platform.")) return value;
  const word = value.toLowerCase();
  return architectures[word] ?? word;
}

/** Converts `platform: linux/arm64` to constraints, since the image runs on no other platform. */
export function compilePlatform(service: Section): readonly Constraint[] {
  // A bare architecture implies Linux.
  const platform = service
    .text("platform")
    ?.toLowerCase()
    .replace(/^(?=(?:amd|arm|aarch|x86_)64$)/, "linux/");
  if (platform === undefined) return [];
  const match = /^(linux|windows)(?:\/([a-z0-9_]+))?(?:\/v\d+)?$/.exec(platform);
  if (match === null) {
    service.reject("platform", "`OS/ARCH`, such as `linux/amd64`");
    return [];
  }
  const [, os = "", arch] = match;
  const constraints: Constraint[] = [{ key: "node.platform.os", operator: "==", value: os }];
  if (arch !== undefined) {
    const key = "node.platform.arch";
    constraints.push({ key, operator: "==", value: normalisePlatformValue(key, arch) });
  }
  return constraints;
}

/** Compiles `x-machines`, which restricts a service to the listed nodes. */
export function compileNodeNames(
  service: Section,
  diagnostics: Diagnostics,
): readonly Constraint[] {
  const names = service.texts("x-machines").flatMap(({ text, position }) => {
    if (/^[A-Za-z0-9](?:[A-Za-z0-9._-]{0,62})$/.test(text)) return [text];
    diagnostics.problem(
      position,
      `\`${excerpt(text)}\` is not a valid node name`,
      "use a name that `skein node ls` lists",
    );
    return [];
  });
  const [first, ...others] = [...new Set(names)].sort();
  if (first === undefined) return [];
  if (others.length === 0) return [{ key: "node.hostname", operator: "==", value: first }];
  return [{ key: "node.hostname", operator: "in", value: [first, ...others].join(",") }];
}
