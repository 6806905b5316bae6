// Parses a Traefik router rule into host and path matches.

/** One alternative of a rule. Alternatives are joined by `||`. */
export type Match = {
  /** Absent means any host. */
  readonly host?: string;
  readonly path?: string;
  /** It has further conditions, so it matches only some requests for this host and prefix. */
  readonly isNarrower?: true;
};

const unknown: readonly Match[] = [{ isNarrower: true }];
const maxWords = 500;
const maxMatches = 500;

/** A rule that cannot be parsed is assumed to match any request. */
export function readTraefikRule(rule: string): readonly Match[] {
  const words = [...(rule.match(/\w{1,20}\((?:`[^`]*`|"[^"]*"|[\s,])*\)|&&|\|\||\S/g) ?? [])];
  if (words.length > maxWords) return unknown;
  const take = (word: string) => words[0] === word && words.shift() !== undefined;

  function any(): readonly Match[] {
    const first = all();
    return take("||") ? [...first, ...any()] : first;
  }
  function all(): readonly Match[] {
    const first = one();
    if (!take("&&")) return first;
    const rest = all();
    if (first.length * rest.length > maxMatches) return unknown;
    return first.flatMap((left) => rest.map((right) => both(left, right)));
  }
  function one(): readonly Match[] {
    if (take("!")) {
      one();
      return unknown;
    }
    if (!take("(")) return matcher(words.shift() ?? "");
    const inner = any();
    return take(")") ? inner : unknown;
  }

  const matches = any();
  return words.length === 0 ? matches : unknown;
}

function matcher(call: string): readonly Match[] {
  const name = call.split("(")[0]?.toLowerCase();
  const values = (call.match(/`[^`]*`|"[^"]*"/g) ?? []).map((each) => each.slice(1, -1));
  if (values.length === 0) return unknown;
  return values.flatMap((value): Match | readonly Match[] => {
    // Braces hold a pattern in version 2.
    const isPath = /^\/[\w./~%@+-]*$/.test(value);
    if (name === "pathprefix" && isPath) return { path: value };
    if (name === "path" && isPath) return { path: value, isNarrower: true };
    const isHost = value.split(".").every((label) => /^(?!-)[a-z\d-]{1,63}(?<!-)$/i.test(label));
    if (name !== "host" || /[*{]/.test(value)) return unknown;
    return { host: value.toLowerCase().replace(/\.$/, ""), ...(!isHost && { isNarrower: true }) };
  });
}

function both(left: Match, right: Match): Match {
  const isTwice = Boolean((left.host && right.host) || (left.path && right.path));
  return { ...left, ...right, ...(isTwice && { isNarrower: true }) };
}
