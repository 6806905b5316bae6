// The namespaces to which a token is limited. An entry is a name, or a prefix pattern such as
// `pr-*`. See docs/design/security.md#prefix-tokens.

/** Undefined means all namespaces. */
export type NamespaceScope = readonly string[] | undefined;

/**
 * A prefix ends with a dash, so that `pr` cannot cover `production`. It has no underscore, which
 * separates a namespace from the names of its volumes and secrets.
 */
const prefixSyntax = /^[a-z0-9][a-z0-9-]{0,60}-$/;

/** Returns an error message if the text is not a valid prefix. */
export function validateNamespacePrefix(text: string): string | undefined {
  if (prefixSyntax.test(text)) return undefined;
  return `Invalid namespace prefix "${text.slice(0, 80)}": use at most 62 lower-case letters, digits and "-", and end with "-", as in pr-`;
}

export function toPrefixPattern(prefix: string): string {
  return `${prefix}*`;
}

export function isPrefixPattern(entry: string): boolean {
  return entry.endsWith("*");
}

export function isInScope(scope: NamespaceScope, namespace: string): boolean {
  if (scope === undefined) return true;
  return scope.some((entry) =>
    isPrefixPattern(entry) ? namespace.startsWith(entry.slice(0, -1)) : entry === namespace,
  );
}

/** The namespaces that a scope names in full. */
export function listNamedNamespaces(scope: NamespaceScope): readonly string[] {
  return scope?.filter((entry) => !isPrefixPattern(entry)) ?? [];
}
