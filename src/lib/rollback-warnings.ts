// Says what the rollback of a project leaves as it is. The CLI and the UIs share it.

type KeptDatabase = { readonly name: string; readonly revision?: number | undefined };

type Rollback = {
  readonly databases: readonly KeptDatabase[];
  readonly removed: readonly string[];
  readonly notices?: readonly string[] | undefined;
};

export function listRollbackWarnings(
  namespace: string,
  { databases, removed, notices = [] }: Rollback,
): string[] {
  return [
    ...databases.map((database) => describeKeptDatabase(namespace, database)),
    ...removed.map(
      (name) =>
        `${name} was removed under Skein 0.6, which kept no record of it. If it is needed, deploy it from its file.`,
    ),
    ...notices,
  ];
}

export function describeKeptDatabase(namespace: string, { name, revision }: KeptDatabase): string {
  const stays = `the database ${name} stays on its newer image, which may have converted its files.`;
  if (revision === undefined) return stays;
  return `${stays} To roll it back too: skein rollback ${namespace}/${name} --to ${revision}`;
}
