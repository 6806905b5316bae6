// The annotations by which a claim adjusts its backup, and those that it must not have.

import type { Findings } from "../findings.ts";
import type { RequestContext } from "../resource.ts";
import {
  annotationPath,
  annotationPrefix,
  compileVolumeProtection,
  coverageKeys,
  protectionKeys,
  type Texts,
} from "./protection.ts";

const unknownOnClaim = `unknown setting, which protects nothing. A claim takes ${coverageKeys.join(", ")}. Copies and snapshots belong on its PersistentVolume or class`;

export function compileClaimCoverage(annotations: Texts, context: RequestContext) {
  const own = Object.entries(annotations).filter(([name]) =>
    coverageKeys.some((key) => annotationPrefix + key === name),
  );
  return compileVolumeProtection(Object.fromEntries(own), context).coverage;
}

/**
 * On a claim the others would be ignored, and its data would seem protected. An unknown one that an
 * earlier release has stored gets a warning, since a StatefulSet cannot change its templates.
 */
export function refuseProtectionAnnotations(
  findings: Findings,
  annotations: Texts = {},
  stored: Texts = {},
): void {
  for (const name of Object.keys(annotations)) {
    const key = name.slice(annotationPrefix.length);
    if (!name.startsWith(annotationPrefix) || coverageKeys.includes(key)) continue;
    const path = annotationPath(key);
    if (protectionKeys.includes(key))
      findings.forbidden(
        path,
        "a claim cannot ask for this. Annotate its PersistentVolume, or use a class with this parameter",
      );
    else if (name in stored) findings.warn(path, unknownOnClaim);
    else findings.forbidden(path, unknownOnClaim);
  }
}
