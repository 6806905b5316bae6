import { formatProblem } from "../../src/compose/load/diagnostics.ts";
import { type ParseManifestOptions, parseManifest } from "../../src/compose/parse-manifest.ts";
import type { ServiceSpec } from "../../src/model/spec/index.ts";

type Overrides = Partial<ParseManifestOptions>;

/** Returns the formatted problems of the file `c.yaml`. Empty if it is valid. */
export function findProblems(text: string, overrides: Overrides = {}): readonly string[] {
  const files = [{ name: "c.yaml", text }];
  const parsed = parseManifest({ files, environment: {}, ...overrides });
  return parsed.kind === "valid" ? [] : parsed.problems.map(formatProblem);
}

/** Parses a manifest, and throws if it is invalid. */
export function parseValid(text: string, overrides: Overrides = {}) {
  const files = [{ name: "c.yaml", text }];
  const parsed = parseManifest({ files, environment: {}, ...overrides });
  if (parsed.kind === "valid") {
    return { ...parsed.manifest, notices: parsed.notices.map(formatProblem) };
  }
  throw new Error(parsed.problems.map(formatProblem).join("\n"));
}

/** Compiles the service `web` with the given additional lines. */
export function web(lines: string, overrides: Overrides = {}): ServiceSpec {
  const service = parseValid(webFile(lines), overrides).services.find(({ name }) => name === "web");
  if (service === undefined) throw new Error("The service `web` is missing.");
  return service;
}

/** A file with the one service `web`; its lines start in line 4, column 5. */
export function webFile(lines: string): string {
  const indented = lines
    .trim()
    .split("\n")
    .map((line) => `    ${line}`);
  return ["services:", "  web:", "    image: web:1", ...indented, ""].join("\n");
}
