import type { Command } from "commander";
import { clientAction, clusterWideAction } from "../command-action.ts";
import { optionalString, yesFlag } from "./arguments.ts";

const load = {
  backup: () => import("../commands/cluster/backup.ts"),
  recover: () => import("../commands/cluster/recover.ts"),
  voters: () => import("../commands/cluster/voters.ts"),
};

const passphrase = [
  "--passphrase-file <FILE>",
  "a file with the passphrase for secrets and logins; or set SKEIN_BACKUP_PASSPHRASE",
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
  clientAction(
    program
      .command("backup")
      .description("save the cluster's desired state to a file")
      .argument("<FILE>", "- for standard output")
      .option(...passphrase),
    async (session, [file], options) => {
      // Only warn: an existing scheduled backup must not start failing because of this flag.
      if (options.namespace !== undefined)
        session.note(
          "warning: a backup covers all namespaces; -n has no effect on it, so leave it out\n",
        );
      await (await load.backup()).backup(session, String(file), options);
    },
  );
  clusterWideAction(
    program
      .command("restore")
      .description("restore a backup into this cluster")
      .argument("<FILE>")
      .option(...passphrase)
      .option("-d, --detach", "return when it is accepted"),
    async (session, [file], options) =>
      (await load.backup()).restore(session, String(file), options),
  );
  clientAction(
    program
      .command("recover")
      .summary("recover from a permanent loss of quorum")
      .description("continue with the surviving nodes after a permanent loss of quorum")
      .option(...yesFlag),
    async (session, _, options) => (await load.recover()).recover(session, options),
  );
}
