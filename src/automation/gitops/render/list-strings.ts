type FoundString = { readonly path: string; readonly text: string };

/** All strings in JSON data, with paths such as `spec.args.0`. */
export function listStrings(data: unknown, path = ""): readonly FoundString[] {
  if (typeof data === "string") return [{ path, text: data }];
  if (typeof data !== "object" || data === null) return [];
  return Object.entries(data).flatMap(([key, value]) =>
    listStrings(value, path ? `${path}.${key}` : key),
  );
}
