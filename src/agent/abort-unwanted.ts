/** Cancels and forgets the running jobs whose key is not `wanted`. */
export function abortUnwanted(
  running: Map<string, { readonly abort: AbortController }>,
  wanted: Pick<ReadonlySet<string>, "has">,
): void {
  for (const [key, { abort }] of running) {
    if (wanted.has(key)) continue;
    abort.abort();
    running.delete(key);
  }
}
