// Resolves the names in a user's file, such as a project, a service or `./data`, to stored data.

import { relative, resolve } from "node:path";
import type { StorageRecordView } from "../../api/contract/storage/records.ts";
import { syncedVolumeName } from "../../features/file-sync/io/digest.ts";
import { normalizeLocalPath } from "../../model/spec/storage/posix-paths.ts";
import { CliError } from "./cli-error.ts";
import { type Named, qualifyResourceName } from "./qualify-names.ts";
import type { Session } from "./session.ts";

type Records = readonly StorageRecordView[];

export type NamedData = {
  /** `volume` is any single piece of data: also a folder, a host path or anonymous volumes. */
  readonly kind: "volume" | "service" | "project";
  /** The volume's name, the service's key or the project's namespace. */
  readonly name: string;
  /** The names by which the API knows its data. Never empty. */
  readonly volumes: readonly string[];
  /** Those of the whole cluster. */
  readonly records: Records;
};

type Match = Omit<NamedData, "records">;

/**
 * A volume comes before a project of the same name, and that before a service. `shop/` is always the
 * project. An unknown name counts as a volume, since a repository may have it.
 *
 * @param known further volumes, which may have no record
 */
export async function resolveData(
  session: Session,
  text: string,
  known: Named = [],
): Promise<NamedData> {
  const records = await session.client.call("listStorage", { signal: session.signal });
  return { ...(await findData(session, text, { known, records })), records };
}

async function findData(
  session: Session,
  text: string,
  { known, records }: { readonly known: Named; readonly records: Records },
): Promise<Match> {
  if (isPath(text)) return toVolume(await resolveFolder(session, text, records));
  if (/^[^/]+\/$/.test(text)) return requireProject(records, text.slice(0, -1));
  const all = [...known, ...records];
  const volume = await qualifyResourceName(session, text, all);
  if (all.some(({ name }) => name === volume)) return toVolume(volume);
  const project = findProject(records, text);
  if (project !== undefined) return project;
  const key = text.includes("/") ? text : `${await session.project?.()}/${text}`;
  const volumes = listNames(records, (record) => listUsers(record).includes(key));
  return volumes.length > 0 ? { kind: "service", name: key, volumes } : toVolume(volume);
}

/** For a command that works on one volume: resolves a short name, or a folder such as `./data`. */
export async function qualifyDataName(
  session: Session,
  text: string,
  known: Named,
): Promise<string> {
  if (!isPath(text)) return await qualifyResourceName(session, text, known);
  const records = await session.client.call("listStorage", { signal: session.signal });
  return await resolveFolder(session, text, records);
}

function isPath(text: string): boolean {
  return /^(?:[./]|~\/)/.test(text);
}

function toVolume(name: string): Match {
  return { kind: "volume", name, volumes: [name] };
}

/** A folder of the project is a synced volume, or a host path that is used in place. */
async function resolveFolder(session: Session, text: string, records: Records): Promise<string> {
  const { HOME: home = "" } = session.environment;
  const path = text.startsWith("/")
    ? resolve(text)
    : resolve(session.workingDirectory, text.replace(/^~/, home));
  if (records.some(({ name }) => name === path)) return path;
  const project = await session.project?.();
  if (project === undefined) return path;
  // The shell has expanded the `~` of the file.
  const spellings = [
    normalizeLocalPath("", relative(session.workingDirectory, path)),
    normalizeLocalPath("", `~/${relative(home, path)}`),
  ];
  for (const spelling of spellings) {
    const record = records.find(
      ({ name, aliases = [] }) =>
        name === syncedVolumeName(project, spelling) ||
        aliases.some((alias) => alias.namespace === project && alias.path === spelling),
    );
    if (record !== undefined) return record.name;
  }
  return path;
}

/** The project that some data belongs to. */
export function findProjectOf(records: Records, volume: string): Match | undefined {
  const record = records.find(({ name }) => name === volume);
  const namespace = record && (record.namespace ?? listUsers(record)[0]?.split("/")[0]);
  return namespace === undefined ? undefined : findProject(records, namespace);
}

function findProject(records: Records, namespace: string): Match | undefined {
  const volumes = listNames(
    records,
    (record) =>
      record.namespace === namespace ||
      listUsers(record).some((key) => key.startsWith(`${namespace}/`)),
  );
  return volumes.length > 0 ? { kind: "project", name: namespace, volumes } : undefined;
}

function requireProject(records: Records, namespace: string): Match {
  const project = findProject(records, namespace);
  if (project !== undefined) return project;
  throw new CliError(
    "not_found",
    `The project ${namespace} has no data. See: skein volume locations`,
  );
}

/** Leaves out the records without data, such as that of a folder which nothing has written to. */
function listNames(records: Records, matches: (record: StorageRecordView) => boolean): string[] {
  return records
    .filter((record) => record.locations.length > 0 || record.hasBackups)
    .filter(matches)
    .map(({ name }) => name);
}

function listUsers({ locations }: StorageRecordView): string[] {
  return locations.flatMap(({ services }) => services);
}
