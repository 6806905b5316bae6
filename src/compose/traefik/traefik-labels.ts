// Helpers for reading Traefik's dotted label keys.

/** Keys are in lower case, without the `traefik.` prefix. */
export type TraefikLabels = ReadonlyMap<string, string>;

export function localName(name: string): string {
  return name.toLowerCase().replace(/@(?:docker|swarm)$/, "");
}

/** Reads `KEY=a,b` or `KEY[0]=a`. Keeps empty items, which may come from an unset variable. */
export function listAt(labels: TraefikLabels, key: string): readonly string[] {
  return [...labels]
    .flatMap(([each, value]) => (each.startsWith(key) ? value.split(",") : []))
    .map((each) => each.trim());
}

export function labelsUnder(labels: TraefikLabels, prefix: string): TraefikLabels {
  const inner = [...labels].filter(([key]) => key.startsWith(`${prefix}.`));
  return new Map(inner.map(([key, value]) => [key.slice(prefix.length + 1), value]));
}

export function namesIn(labels: TraefikLabels): readonly string[] {
  return [...new Set(labels.keys().map((key) => key.replace(/\..*/, "")))];
}
