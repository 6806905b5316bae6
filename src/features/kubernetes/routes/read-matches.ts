// Reads the hosts and paths of an object that is not validated. Any field may be missing or invalid.

import type { IIngress } from "kubernetes-models/networking.k8s.io/v1/Ingress";
import { anyHost } from "../../../model/spec/network/ingress-patterns.ts";
import { Findings } from "../findings.ts";
import { isPattern, splitPattern } from "./compile-ingress.ts";
import type { PathMatch } from "./placeholders.ts";
import { checkHost, checkLiteralPath, compileMatch } from "./route-support.ts";

export function readIngressMatches({ spec }: IIngress): readonly PathMatch[] {
  return (spec?.rules ?? []).flatMap(({ host, http }) =>
    (http?.paths ?? []).flatMap(({ path, pathType }) => readMatches(host, path, pathType)),
  );
}

/** Skips a pattern that is no list of prefixes, since a shorter prefix would close public paths. */
export function readMatches(host: string | undefined, path = "/", type = ""): readonly PathMatch[] {
  const isExact = type === "Exact";
  const prefixes = expandAlternatives(splitPattern(path.replace(/^\^/, "")).prefix);
  const literals = isExact ? [path] : prefixes.filter((prefix) => !isPattern(prefix));
  return literals.flatMap((literal) => {
    const findings = new Findings();
    checkHost(findings, "", host);
    checkLiteralPath(findings, "", literal);
    const match = { host: host ?? anyHost, ...compileMatch(findings, "", literal, isExact) };
    return findings.errors.length === 0 ? match : [];
  });
}

/** Turns `/(admin|metrics)` into `/admin` and `/metrics`. */
function expandAlternatives(pattern: string): readonly string[] {
  const [, head, group, tail] = /^([^(]{1,200})\(([\w|/-]{1,200})\)(.{0,200})$/.exec(pattern) ?? [];
  return group?.split("|").map((choice) => `${head}${choice}${tail}`) ?? [pattern];
}
