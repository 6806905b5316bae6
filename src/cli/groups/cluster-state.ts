import type { Command } from "commander";
import { clientAction, resolveOptions } from "../command-action.ts";
import { CliError } from "../session/cli-error.ts";
import { collect, optionalString, timeForms, yesFlag } from "./arguments.ts";

const load = {
  backup: () => import("../commands/cluster/backup.ts"),
  offSite: () => import("../commands/cluster/off-site-backup.ts"),
  rebuild: () => import("../commands/cluster/rebuild.ts"),
  restoreNamespace: () => import("../commands/cluster/restore-namespace.ts"),
  listRepository: () => import("../commands/cluster/list-repository.ts"),
  recover: () => import("../commands/cluster/recover.ts"),
  voters: () => import("../commands/cluster/voters.ts"),
};

const passphrase = [
  "--passphrase-file <FILE>",
  "a file with the passphrase that encrypts the backup; or set SKEIN_BACKUP_PASSPHRASE",
] as const;

/** Declares `skein voters`, `backup`, `restore` and `recover`. */
export function addClusterStateCommands(program: Command): void {
  clientAction(
    program
      .command("voters")
      .description("show or set the maximum number of Raft voters")
      .argument("[COUNT]", "1, 3, 5 or 7"),
    async (session, [count]) => (await load.voters()).voters(session, optionalString(count)),
  );
  addBackup(program);
  addRestore(program);
  clientAction(
    program
      .command("recover")
      .summary("recover from a permanent loss of quorum")
      .description("continue with the surviving nodes after a permanent loss of quorum")
      .option(...yesFlag),
    async (session, _, options) => (await load.recover()).recover(session, options),
  );
}

function addBackup(program: Command): void {
  clientAction(
    program
      .command("backup")
      .description("save the cluster's state to a file, or its state and data off-site")
      .argument("[FILE]", "- for standard output")
      .option(...passphrase)
      .option(
        "--no-secrets",
        "leave secrets and keys out of FILE; variables stay, and are readable without a passphrase",
      )
      .option("--to <URL>", "back up on a schedule to this repository: s3:…, sftp:… or a directory")
      .option("--secret <NAME>", "the secret with the repository's password and credentials")
      .option("--cron <SCHEDULE>", "when to back up, besides after changes; @hourly at first")
      .option("--timezone <ZONE>", "the time zone of the schedule; UTC at first")
      .option("--keep <DURATION>", "as 90d, 2d,daily=14,monthly=12 or forever; 30d at first")
      .option(
        "--data",
        "back up all volumes, claims and project folders, present and future; on at first",
      )
      .option("--no-data", "back up only the state, and volumes with a repository of their own")
      .option("--exclude <NAME>", "leave this volume or folder out; repeatable", collect)
      .option(
        "--include <NAME>",
        "add this host path, shared or excluded volume; repeatable",
        collect,
      )
      .option("--stop", "with --include: stop its tasks while it is read")
      .option("--live", "with --include: accept that a database in it is read while it runs")
      .option("--now", "take an off-site backup now")
      .option("--status", "show the off-site backup")
      .option("--resume", "let a rebuilt cluster back up, notify and write to shared storage")
      .option("--off", "turn the off-site backup off")
      .option(...yesFlag),
    async (session, [file], options) => {
      const { to, secret, cron, timezone, keep, now, status, resume, off } = options;
      const { data, include, exclude, stop, live } = options;
      if ((stop || live) && !include)
        throw new CliError(
          "usage",
          `${stop ? "--stop" : "--live"} applies to single volumes. Add --include NAME.`,
        );
      const setting = to ?? secret ?? cron ?? timezone ?? keep ?? data ?? include ?? exclude;
      const modes = [file, setting, now, status, resume, off];
      if (
        modes.filter((each) => each !== undefined).length !== 1 ||
        ((options.passphraseFile || !options.secrets) && !file)
      )
        throw new CliError(
          "usage",
          "backup needs exactly one of FILE, --to with its settings, --now, --status, --resume and --off. Only FILE takes a passphrase or --no-secrets. See: skein backup --help",
        );
      // Only warn: an existing scheduled backup must not start failing because of this flag.
      if (options.namespace !== undefined)
        session.note(
          "warning: a backup covers all namespaces; -n has no effect on it, so leave it out\n",
        );
      if (file === undefined) await (await load.offSite()).offSiteBackup(session, options);
      else await (await load.backup()).backup(session, String(file), options);
    },
  );
}

function addRestore(program: Command): void {
  const command = program.command("restore");
  clientAction(
    command
      .description("restore a backup into this cluster")
      .argument("[FILE]")
      .option(...passphrase)
      .option(
        "--from <URL>",
        "restore services, secrets and data from this repository; with -n, of one namespace",
      )
      .option("--list", "only list what the repository has")
      .option("--secret-file <FILE>", "the repository's secret; - for standard input")
      .option("--at <TIME>", `use the last backups until this time: ${timeForms}`)
      .option("--cluster <ID>", "the id or name of the cluster, if the repository has several")
      .option("--dry-run", "only check, and show the backups that --from would use")
      .option("--force", "continue although some services or backups cannot be restored")
      .option("-d, --detach", "return when it is accepted; with --from, when the data is restored"),
    async (session, [file], options) => {
      const { from, secretFile, at, cluster, dryRun, force, list, passphraseFile } = options;
      // Only the flag counts: a default namespace must not narrow a rebuild.
      const { namespace } = resolveOptions(command);
      if (from !== undefined && (file ?? passphraseFile) === undefined) {
        if (list) return await (await load.listRepository()).listRepository(session, options);
        if (namespace === undefined) return await (await load.rebuild()).rebuild(session, options);
        return await (await load.restoreNamespace()).restoreNamespace(session, namespace, options);
      }
      if (namespace !== undefined)
        throw new CliError(
          "usage",
          `Without --from URL, a restore cannot be limited to ${namespace}. Add that, or leave out -n`,
        );
      if (
        file !== undefined &&
        (from ?? secretFile ?? at ?? cluster ?? dryRun ?? force ?? list) === undefined
      )
        return await (await load.backup()).restore(session, String(file), options);
      throw new CliError(
        "usage",
        "restore needs either FILE, which takes only --passphrase-file and --detach, or --from URL with --secret-file. See: skein restore --help",
      );
    },
  );
}
