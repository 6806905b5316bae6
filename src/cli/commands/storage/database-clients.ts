// Keeps applications from writing to a restored database before its dump is loaded.

import type { BackupView } from "../../../api/contract/storage/volume-backups.ts";
import { isJobMode } from "../../../model/spec/index.ts";
import { isSwitchedOff } from "../../../model/spec/service-queries.ts";
import { dependsOn } from "../../project/dependencies.ts";
import { confirm, type YesFlag } from "../../session/confirm.ts";
import type { Session } from "../../session/session.ts";

/**
 * A restore starts the database on the restored files. If a dump has to be loaded afterwards, that
 * deletes whatever the database's clients have written meanwhile. So this asks, or refuses in a
 * script, unless the services that depend on the database are stopped.
 */
export async function confirmClientsStopped(
  session: Session,
  backup: BackupView,
  volume: string,
  { yes }: YesFlag,
): Promise<void> {
  const { command, method } = backup;
  if (command === undefined || method !== "live" || volume !== backup.volume) return;
  const clients = await listClients(session, command.task);
  if (clients.length === 0) return;
  const problem = `The database is used by ${clients.join(", ")}. Whatever is written to it after this restore will be lost when you load the dump.`;
  const remedy = `To prevent that, first run: skein stop ${clients.join(" ")}`;
  await confirm(session, {
    yes,
    preview: `${problem} ${remedy}\n`,
    question: "Restore it all the same?",
    refusal: `Nothing was changed. ${problem} To accept that, add --yes. ${remedy}`,
  });
}

/** A client without a running task counts too, since it may start once the database is back. */
async function listClients({ client, signal }: Session, task: string): Promise<string[]> {
  const [namespace = "", replica = ""] = task.split("/");
  const name = replica.replace(/\.\d+$/, "");
  const services = await client.call("listServices", { query: { namespace }, signal });
  const database = services.find((service) => service.name === name);
  if (database === undefined) return [];
  return services
    .filter((service) => dependsOn(service, database))
    .filter(({ spec }) => !spec.isStopped && !isSwitchedOff(spec) && !isJobMode(spec.mode))
    .map((service) => `${namespace}/${service.name}`);
}
