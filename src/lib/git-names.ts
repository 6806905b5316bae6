// Formats the names of Git commits and refs.

export function shortCommit(commit: string): string {
  return commit.slice(0, 7);
}

/** `branch main` for `refs/heads/main`, and `tag v1` for `refs/tags/v1`. */
export function describeRef(ref: string): string {
  return ref.replace(/^refs\/heads\//, "branch ").replace(/^refs\/tags\//, "tag ");
}
