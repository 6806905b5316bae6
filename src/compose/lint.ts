import type { ManifestProblem, Position } from "../model/spec/service-spec.ts";
import type { CompiledService } from "./compile/compile-service.ts";
import { checkBestPractices, type Warn } from "./lint-advice.ts";
import { Diagnostics } from "./load/diagnostics.ts";
import { compileManifest, type ParseManifestOptions } from "./parse-manifest.ts";

export type LintedManifest =
  | { readonly kind: "invalid"; readonly problems: readonly ManifestProblem[] }
  | { readonly kind: "valid"; readonly warnings: readonly ManifestProblem[] };

const ignoreComment = /(?:^|\s)#\s*skein-lint: ignore\b/;

/**
 * Finds settings in a manifest that are valid but rarely intended. `withAdvice` adds best-practice
 * checks.
 */
export function lintManifest(
  options: ParseManifestOptions,
  { withAdvice = false } = {},
): LintedManifest {
  const diagnostics = new Diagnostics({
    allowIgnored: options.allowIgnored ?? false,
    withRemarks: withAdvice,
  });
  const compiled = compileManifest(options, diagnostics);
  const problems = diagnostics.problems();
  if (problems.length > 0 || compiled === undefined) return { kind: "invalid", problems };
  const lineAt = lineReader(options);
  const found = new Diagnostics({ allowIgnored: false });
  const report = ({ position, message, hint, isAdvisory }: ManifestProblem) => {
    if (ignoreComment.test(lineAt(position))) return;
    if (isAdvisory) found.advisory(position, message, hint);
    else found.notice(position, message, hint);
  };
  diagnostics.notices().forEach(report);
  for (const service of compiled.services) {
    // A hook repeats the settings of its service, which is checked itself.
    if (service.spec.hook !== undefined) continue;
    const { section, position } = service;
    const warn: Warn = (key, message, hint) =>
      report({ position: section.has(key) ? section.positionOf(key) : position, message, hint });
    checkInterval(service, warn);
    findInlineSecrets(service, lineAt).forEach(report);
    if (withAdvice) checkBestPractices(service, warn);
  }
  return { kind: "valid", warnings: found.notices() };
}

/** Returns a source line, with its comment and before interpolation. */
type LineAt = (position: Position) => string;

function lineReader({ files, readFile }: ParseManifestOptions): LineAt {
  const known = new Map(files.map(({ name, text }) => [name, text.split("\n")]));
  return ({ file, line }) => {
    if (!known.has(file)) {
      const text = readFile?.(file);
      known.set(file, typeof text === "string" ? text.split("\n") : []);
    }
    return known.get(file)?.[line - 1] ?? "";
  };
}

function checkInterval({ spec }: CompiledService, warn: Warn): void {
  const { healthCheck } = spec.template;
  if (healthCheck === undefined || healthCheck.intervalMs >= 1_000) return;
  const key = healthCheck.test.kind === "command" ? "healthcheck" : "x-healthcheck";
  const message = `the health check runs every ${healthCheck.intervalMs} ms`;
  warn(key, message, "a check costs as much as a request; use an interval of at least 1s");
}

/** Matches only suffixes, so `TOKEN_TTL` and `PASSWORD_FILE` do not count. */
const secretName =
  /(?:passw(?:or)?d|(?<!proxy)_pass|secret|token|(?:secret|private|api|secret_access)_?key)$/i;
/** Matches booleans, paths and URLs. */
const nonSecretValue = /^(?:true|false|yes|no|on|off|null|none|[01]|\/.*|\w+:\/\/.*|)$/i;

/** Skips values from variables or an `env_file`, which stay out of version control. */
function findInlineSecrets(
  { section }: CompiledService,
  lineAt: LineAt,
): readonly ManifestProblem[] {
  return [...section.pairs("environment")].flatMap(([name, { text = "", position }]) => {
    if (!secretName.test(name) || nonSecretValue.test(text)) return [];
    const pair = lineAt(position)
      .slice(position.column - 1)
      .replaceAll("$$", "$");
    if (!pair.replace(/^[^:=]*[:=][\s"']*/, "").startsWith(text)) return [];
    const message = `the variable \`${name}\` looks like a secret, but its value is hard-coded`;
    return {
      position,
      message,
      hint: `write \`\${${name}}\` and set it in \`.env\`, or use \`secrets\``,
    };
  });
}
