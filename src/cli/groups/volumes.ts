import type { Command } from "commander";
import { clientAction } from "../command-action.ts";
import { timeForms, yesFlag } from "./arguments.ts";

const load = {
  volume: () => import("../commands/storage/volume.ts"),
  records: () => import("../commands/storage/volume-records.ts"),
  transfer: () => import("../commands/storage/volume-transfer.ts"),
  move: () => import("../commands/storage/replication/move.ts"),
  unpool: () => import("../commands/storage/replication/unpool.ts"),
  snapshots: () => import("../commands/storage/replication/snapshots.ts"),
  backUp: () => import("../commands/storage/back-up-project.ts"),
  backup: () => import("../commands/storage/volume-backup.ts"),
  restore: () => import("../commands/storage/replication/restore.ts"),
};
const onNode = ["--node <NODE>", "on this node"] as const;
const detach = ["-d, --detach", "do not wait for the tasks to run again"] as const;
const from = [
  "--from <REPOSITORY>",
  "use the backups at this address; `backup` is the configured one",
] as const;
const secret = ["--secret <NAME>", "the repository's secret, if not the configured one"] as const;
const secretFile = ["--secret-file <FILE>", "read the repository's secret from this file"] as const;

/** Declares `skein volume` and its subcommands. */
export function addVolumeCommands(program: Command): void {
  const volume = program
    .command("volume")
    .description("manage volumes on all nodes")
    .exitOverride();
  clientAction(
    volume
      .command("ls")
      .description("list volumes")
      .option(...onNode)
      .option("-a, --all", "include volumes that the cluster neither created nor uses"),
    async (session, _, options) => (await load.volume()).listVolumes(session, options),
  );
  clientAction(
    volume
      .command("inspect")
      .description("show a volume's details and size")
      .argument("<VOLUME>")
      .option(...onNode),
    async (session, [name], options) =>
      (await load.volume()).inspectVolume(session, String(name), options),
  );
  clientAction(
    volume
      .command("rm")
      .description("delete unused volumes and their data")
      .argument("<VOLUME...>")
      .option(...yesFlag)
      .option(...onNode),
    async (session, [names], options) =>
      (await load.volume()).removeVolumes(session, names as string[], options),
  );
  clientAction(
    volume
      .command("prune")
      .description("delete unused volumes; without a terminal or -y, only list them")
      .option("-y, --yes", "do not ask for confirmation")
      .option("-A, --all-namespaces", "include all namespaces, even beside a Compose file")
      .option(...onNode),
    async (session, _, options) => (await load.volume()).pruneVolumes(session, options),
  );
  clientAction(
    volume
      .command("copy")
      .description(
        "stop a volume's tasks, copy it to another node, verify it, and start them there",
      )
      .argument("<VOLUME>")
      .requiredOption("--to <NODE>", "the target node")
      .option("--from <NODE>", "the source node, if several have a volume of this name")
      .option("--replace", "delete an earlier copy on the target")
      .option(...yesFlag)
      .option(
        "--leave-unnamed",
        "leave anonymous volumes behind, so that tasks start with new ones",
      )
      .option(...detach),
    async (session, [name], options) =>
      (await load.transfer()).copyVolume(session, String(name), options),
  );
  clientAction(
    volume
      .command("export")
      .description("write a volume's files to a tar archive")
      .argument("<VOLUME>")
      .argument("<FILE>", "a new file, compressed if it ends in .gz or .tgz; - for stdout")
      .option("--stop", "stop its tasks during the export, and wait until they run again")
      .option(...onNode)
      .option(...detach),
    async (session, [name, file], options) =>
      (await load.transfer()).exportVolume(session, String(name), String(file), options),
  );
  clientAction(
    volume
      .command("import")
      .description("fill a new or empty volume from a tar archive")
      .argument("<VOLUME>")
      .argument("<FILE>", "plain or gzip; - for stdin")
      .option("--replace", "stop its tasks, and delete its current files")
      .option("--force", "even if the archive is empty, or has the files one level too deep")
      .option(...yesFlag)
      .option(...onNode)
      .option(...detach),
    async (session, [name, file], options) =>
      (await load.transfer()).importVolume(session, String(name), String(file), options),
  );
  addMoveCommands(volume);
  addSnapshotCommands(volume);
  addRecordCommands(volume);
}

function addMoveCommands(volume: Command): void {
  clientAction(
    volume
      .command("move")
      .description("move a volume and its tasks without loss; one without x-copies is copied")
      .argument("<VOLUME>")
      .requiredOption("--to <NODE>", "the target node")
      .option("--from <NODE>", "without x-copies: the source node, if several have the volume")
      .option("--replace", "without x-copies: delete an earlier copy on the target")
      .option(...yesFlag)
      .option(...detach),
    async (session, [name], options) =>
      (await load.move()).moveVolume(session, String(name), options),
  );
  clientAction(
    volume
      .command("failover")
      .description("promote a standby in place of a failed primary; the last writes are lost")
      .argument("<VOLUME>")
      .option("--to <NODE>", "the standby; by default the one with the newest copy")
      .option("--accept-loss", "even if the standby lags by more than max_loss")
      .option("--primary-is-off", "declare that the primary's host is powered off")
      .option(...yesFlag)
      .option(...detach),
    async (session, [name], options) =>
      (await load.move()).failOverVolume(session, String(name), options),
  );
  clientAction(
    volume
      .command("unpool")
      .description(
        "make a volume a plain Docker volume again, and delete its snapshots and standbys",
      )
      .argument("<VOLUME>")
      .option(...yesFlag)
      .option(...detach),
    async (session, [name], options) =>
      (await load.unpool()).unpoolVolume(session, String(name), options),
  );
}

function addSnapshotCommands(volume: Command): void {
  clientAction(
    volume
      .command("snapshot")
      .description("take a snapshot that stays until it is removed")
      .argument("<VOLUME>")
      .option(
        "--rm <SNAPSHOT>",
        "remove this manual or diverged snapshot, or replaced data, instead",
      )
      .option(...yesFlag),
    async (session, [name], options) =>
      options.rm === undefined
        ? (await load.snapshots()).takeSnapshot(session, String(name))
        : (await load.snapshots()).removeSnapshot(session, String(name), options),
  );
  clientAction(
    volume
      .command("snapshots")
      .description("list a volume's snapshots on all nodes, and its backups")
      .argument("<VOLUME>", "or a project, a service, or a folder such as ./data")
      .option(...from)
      .option(...secret)
      .option(...secretFile),
    async (session, [name], options) =>
      (await load.snapshots()).listSnapshots(session, String(name), options),
  );
  clientAction(
    volume
      .command("backup")
      .description("back up all data of a project now, at one instant")
      .argument("<NAME>", "the project, or one of its services, volumes or folders")
      .option("--init", "start a new repository, after that of its earlier backups was lost")
      .option(...onNode)
      .option(...detach),
    async (session, [name], options) =>
      (await load.backUp()).backUpProject(session, String(name), options),
  );
  clientAction(
    volume
      .command("restore")
      .description("return a project or a volume to an earlier state, or copy that into another")
      .argument("<VOLUME>", "or a project, a service, or a folder such as ./data")
      .option("--at <TIME>", `the last state until then: ${timeForms}`)
      .option("--snapshot <SNAPSHOT>", "an id from volume snapshots, or diverged")
      .option("--as <NAME>", "fill this other volume or project, and leave the original as it is")
      .option(...from)
      .option(...secret)
      .option(...secretFile)
      .option("--node <NODE>", "with --from: restore on this node")
      .option("--replica <SLOT>", "with --from: the replica whose backup to use")
      .option("--replace", "replace the present data, also without a terminal")
      .option("--delete-first", "if the disk is too small: back up the present data, and delete it")
      .option("--abort", "undo an unfinished restore")
      .option(...yesFlag)
      .option(...detach),
    async (session, [name], options) =>
      (await load.restore()).restoreVolume(session, String(name), options),
  );
}

function addRecordCommands(volume: Command): void {
  const storage = [
    "<VOLUME>",
    "or a host path, or NAMESPACE/SERVICE for anonymous volumes",
  ] as const;
  clientAction(
    volume
      .command("locations")
      .description("list where the data of volumes and host paths is recorded"),
    async (session) => (await load.records()).listLocations(session),
  );
  clientAction(
    volume
      .command("reset")
      .description("stop waiting for lost data, and start its services empty")
      .argument(...storage)
      .option("--node <NODE>", "abandon the data on this node, even if it is intact")
      .option(...yesFlag),
    async (session, [name], options) =>
      (await load.records()).resetStorage(session, String(name), options),
  );
  clientAction(
    volume
      .command("unprotect")
      .description("end the copies and backups that a volume has kept from removed services")
      .argument("<VOLUME>")
      .option(...yesFlag),
    async (session, [name], options) =>
      (await load.records()).unprotectStorage(session, String(name), options),
  );
  clientAction(
    volume
      .command("adopt")
      .description("declare the files on a node to be the current data")
      .argument(...storage)
      .requiredOption("--node <NODE>", "the node that has the files")
      .option("--from <NODE>", "stop using the data on this node")
      .option(...yesFlag),
    async (session, [name], options) =>
      (await load.records()).adoptStorage(session, String(name), options),
  );
}
