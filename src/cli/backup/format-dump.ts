// Tells the operator of a restore which dump the data has, and how to load it.

import type { BackupView } from "../../api/contract/storage/volume-backups.ts";
import { escapeControls } from "../../lib/escape-controls.ts";
import { shellQuoteIfNeeded as quote } from "../../lib/shell-quote.ts";

type Command = NonNullable<BackupView["command"]>;

/** The commands that read an SQL dump from standard input in the official images. */
const sqlLoaders: Readonly<Record<string, { readonly tool: string; readonly script: string }>> = {
  postgres: {
    tool: "pg_dumpall",
    script: 'psql -q -o /dev/null -h 127.0.0.1 -U "${POSTGRES_USER:-postgres}" postgres',
  },
  mysql: {
    tool: "mariadb-dump",
    script: 'MYSQL_PWD="$MARIADB_PASSWORD" mariadb -h 127.0.0.1 -u "$MARIADB_USER"',
  },
};

/** A clause for the plan of a restore, if the backup was read while in use. */
export function summarizeLiveRead({ method, command }: BackupView): string | undefined {
  if (method !== "live") return undefined;
  if (command?.dump === undefined) return "read while in use, so check a database in it";
  return `read while in use, with the dump ${escapeControls(command.dump)}`;
}

/** `volume` has received the backup. Empty unless a command ran before the backup. */
export function describeDump(
  backup: BackupView,
  volume: string,
  { isPaused = false } = {},
): string {
  const { command, method, database } = backup;
  if (command === undefined) return "";
  const { dump } = command;
  if (method !== "live") {
    const intact = `${volume} is consistent as it is, so its dump ${dump} need not be loaded.`;
    return dump ? `${escapeControls(intact)}\n` : "";
  }
  const risk = `warning: ${volume} was read while in use, so a database in it may be corrupt.`;
  let lines: readonly string[];
  if (dump === undefined) lines = [`${risk} Load the dump that its command wrote.`];
  else if (volume !== backup.volume)
    lines = [`${risk} Load its dump, which ${command.task} wrote as ${dump}.`];
  else
    lines = [
      `${risk} Load the dump ${dump}.`,
      ...listLoadSteps(volume, { ...command, dump }, database).map((step) => `  ${step}`),
    ];
  if (volume === backup.volume && !isPaused)
    lines = [
      ...lines,
      `  Its backups wait for up to a day, since they replace the dump. Once it is loaded, run: skein volume backup ${quote(volume)}`,
    ];
  return lines.map((line) => `${escapeControls(line)}\n`).join("");
}

function listLoadSteps(
  volume: string,
  { task, container, dump }: Command & { readonly dump: string },
  database = "",
): readonly string[] {
  const inContainer = container ? `-c ${quote(container)} ` : "";
  const where = inContainer + quote(task);
  if (database === "sqlite" && !/\.(?:sql|gz)$/.test(dump))
    return [
      "With DATABASE as the file that was dumped:",
      `  skein exec ${where} sqlite3 -cmd '.timeout 60000' DATABASE ${quote(`.restore ${JSON.stringify(dump)}`)}`,
    ];
  const copy = quote(`./${volume.replaceAll("/", "_")}-${dump.split("/").at(-1)}`);
  const save = `  skein cp ${inContainer}${quote(`${task}:${dump}`)} ${copy}`;
  const loader = dump.endsWith(".sql") ? sqlLoaders[database] : undefined;
  if (loader === undefined || volume.startsWith("/"))
    return ["Save it, then load it into an empty database with the database's own tools:", save];
  return [
    `Stop the database's clients. These steps save a dump of ${loader.tool}, delete ALL files in the volume, and load it:`,
    save,
    `  tar -cT /dev/null | skein volume import ${quote(volume)} - --replace --force --yes`,
    `  skein exec -T ${where} sh -c ${quote(loader.script)} < ${copy}`,
  ];
}
