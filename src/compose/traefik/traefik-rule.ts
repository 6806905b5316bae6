// Parses a Traefik router rule into host and path matches.

/** One alternative of a rule. Alternatives are joined by `||`. */
export type RuleMatch = {
  /** Absent means any host. */
  readonly host?: string;
  readonly path?: string;
  /** It has further conditions, so it matches only some requests for this host and prefix. */
  readonly isNarrower?: true;
};

const unknown: readonly RuleMatch[] = [{ isNarrower: true }];
const maxTokens = 500;
const maxMatches = 500;

/** A rule that cannot be parsed is assumed to match any request. */
export function readTraefikRule(rule: string): readonly RuleMatch[] {
  const tokens = [...(rule.match(/\w{1,20}\((?:`[^`]*`|"[^"]*"|[\s,])*\)|&&|\|\||\S/g) ?? [])];
  if (tokens.length > maxTokens) return unknown;
  const take = (token: string) => tokens[0] === token && tokens.shift() !== undefined;

  function parseOr(): readonly RuleMatch[] {
    const first = parseAnd();
    return take("||") ? [...first, ...parseOr()] : first;
  }
  function parseAnd(): readonly RuleMatch[] {
    const first = parseTerm();
    if (!take("&&")) return first;
    const rest = parseAnd();
    if (first.length * rest.length > maxMatches) return unknown;
    return first.flatMap((left) => rest.map((right) => intersect(left, right)));
  }
  function parseTerm(): readonly RuleMatch[] {
    if (take("!")) {
      parseTerm();
      return unknown;
    }
    if (!take("(")) return parseMatcher(tokens.shift() ?? "");
    const inner = parseOr();
    return take(")") ? inner : unknown;
  }

  const matches = parseOr();
  return tokens.length === 0 ? matches : unknown;
}

function parseMatcher(call: string): readonly RuleMatch[] {
  const name = call.split("(")[0]?.toLowerCase();
  const values = (call.match(/`[^`]*`|"[^"]*"/g) ?? []).map((each) => each.slice(1, -1));
  if (values.length === 0) return unknown;
  return values.flatMap((value): RuleMatch | readonly RuleMatch[] => {
    // Braces hold a pattern in version 2.
    const isPath = /^\/[\w./~%@+-]*$/.test(value);
    if (name === "pathprefix" && isPath) return { path: value };
    if (name === "path" && isPath) return { path: value, isNarrower: true };
    const isHost = value.split(".").every((label) => /^(?!-)[a-z\d-]{1,63}(?<!-)$/i.test(label));
    if (name !== "host" || /[*{]/.test(value)) return unknown;
    return { host: value.toLowerCase().replace(/\.$/, ""), ...(!isHost && { isNarrower: true }) };
  });
}

function intersect(left: RuleMatch, right: RuleMatch): RuleMatch {
  const isTwice = Boolean((left.host && right.host) || (left.path && right.path));
  return { ...left, ...right, ...(isTwice && { isNarrower: true }) };
}
