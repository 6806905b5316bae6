// Translates file owners for an engine that runs containers in a user namespace.

export type FileOwner = { readonly uid: number; readonly gid: number };

/** `root` is the host's owner that containers see as 0:0. Without it, owners are not remapped. */
export function toHostOwner<File extends FileOwner>(file: File, root: FileOwner | undefined): File {
  return root ? { ...file, uid: file.uid + root.uid, gid: file.gid + root.gid } : file;
}

/** The inverse of {@link toHostOwner}. An id below the remapped range is returned unchanged. */
export function toContainerOwner<File extends FileOwner>(
  file: File,
  root: FileOwner | undefined,
): File {
  const unmap = (id: number, first = 0) => (id < first ? id : id - first);
  return { ...file, uid: unmap(file.uid, root?.uid), gid: unmap(file.gid, root?.gid) };
}
